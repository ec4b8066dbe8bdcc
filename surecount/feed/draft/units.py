"""Find the fields that say in which currency or unit the amounts of a record are."""

from __future__ import annotations

import re

from surecount.feed.draft.columns import NULL_WORDS, Column, text_of

_CURRENCY_NAME = re.compile(r"(?i)currenc|w(ä|ae?)hrung|devise|moneda|moeda|valuta")
_CURRENCY_WORDS = {"ccy", "curr", "cur"}
_UNIT_WORDS = {"unit", "units", "uom", "einheit"}
_AFTER_UNIT = {"of", "measure", "measurement", "code", "name", "type"}
_OTHER_UNITS = {"business", "org", "organization", "organizational", "organisational", "housing"}

_CURRENCIES = """
AED AFN ALL AMD ANG AOA ARS AUD AWG AZN BAM BBD BDT BGN BHD BIF BMD BND BOB BRL BSD BTN BWP BYN BZD CAD CDF CHF CLP CNH
CNY COP CRC CUP CVE CZK DJF DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GEL GHS GIP GMD GNF GTQ GYD HKD HNL HRK HTG HUF IDR
ILS INR IQD IRR ISK JMD JOD JPY KES KGS KHR KMF KPW KRW KWD KYD KZT LAK LBP LKR LRD LSL LYD MAD MDL MGA MKD MMK MNT MOP
MRU MUR MVR MWK MXN MYR MZN NAD NGN NIO NOK NPR NZD OMR PAB PEN PGK PHP PKR PLN PYG QAR RMB RON RSD RUB RWF SAR SBD SCR
SDG SEK SGD SHP SLE SOS SRD SSP STN SYP SZL THB TJS TMT TND TOP TRY TTD TWD TZS UAH UGX USD UYU UZS VES VND VUV WST XAF
XCD XOF XPF YER ZAR ZMW ZWL BTC ETH USDC USDT $ € £ ¥ ₹ ₩ ₽ ₺ ₪ R$ US$ C$ A$
"""
_CURRENCY = re.compile("|".join(map(re.escape, _CURRENCIES.split())), re.IGNORECASE)
_MEASURE = (
    r"[kmgtp]i?b|bytes?|[kmgt]bits?|[kmg]?wh|[mnuµ]s|(milli|micro)?sec(ond)?s?|min(ute)?s?|h(ou)?rs?|days?|mo(nth)?s?"
    r"|[mk]g|grams?|lbs?|oz|[mck]m|miles?|ml|lit(er|re)s?|gal(lons?)?|m[23³]|therms?|cents?|dollars?|euros?|yen"
    r"|tokens?|requests?|credits?|v?cpu|pcs|pieces?"
)
_UNIT = re.compile(rf"(?i)([\d,.]+[km]? ?)?({_MEASURE})([-/ _]({_MEASURE}|[shd]))*")
_MOST_JUDGED = 200
_SHORT_UNITS = {"b", "s", "h", "g", "l", "m", "t"}
"""Alone, they might be grades or sizes."""


def varying(column: Column) -> list[str]:
    """Return the commonest currencies or units of a field, if it has several. Else the list is empty."""
    if column.kind not in ("string", "int"):
        return []
    texts = [text_of(value) for value, _ in column.counts.most_common(_MOST_JUDGED)]
    texts = [text for text in texts if text.strip() and text not in NULL_WORDS]
    return texts if len(texts) > 1 and (_is_named_so(column) or _are_units(texts)) else []


def is_unit(word: str) -> bool:
    """Whether a word in lower case is a unit of measure, such as ``gb`` or ``seconds``."""
    return bool(re.fullmatch(_MEASURE, word))


def _is_named_so(column: Column) -> bool:
    words = column.words
    names_currency = bool(_CURRENCY_NAME.search(column.parts[-1])) and "concurrency" not in column.parts[-1].lower()
    if column.kind == "int":
        # ISO 4217 also has numbers. An amount may be called "cost in billing currency".
        is_code = words[-1:] in (["code"], ["id"]) or len(words) == 1
        return names_currency and is_code
    if names_currency or not _CURRENCY_WORDS.isdisjoint(words[-1:]):
        return not any(re.search(r"\d", text_of(value)) for value in column.counts)
    while words and words[-1] in _AFTER_UNIT:
        words = words[:-1]
    return not _UNIT_WORDS.isdisjoint(words[-1:]) and _OTHER_UNITS.isdisjoint(words)


def _are_units(texts: list[str]) -> bool:
    """Whether most of some different texts are known currencies or units."""
    known = 0
    others = 0
    for text in map(str.strip, texts):
        if _CURRENCY.fullmatch(text) or (len(text) < 40 and _UNIT.fullmatch(text)):
            known += 1
        elif text.lower() not in _SHORT_UNITS:
            others += 1
    return known > 2 * others
