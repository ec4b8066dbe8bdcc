// The pages of a long list. Their number is in the address.
import { chosen } from "./address.js";
import { linkTo } from "./links.js";
import { find, number } from "./show.js";

export const pageIn = (name) => (/^[1-9]\d{0,5}$/.test(chosen(name)) ? Number(chosen(name)) : 1);

// Fills the element BOX-pages, for the part BOX.page of the address. It is empty if there is only one page.
export function showPages(box, noun, { skipped, shown, more }) {
  const page = pageIn(`${box}.page`);
  const to = (text, other) => [" · ", linkTo(text, { [`${box}.page`]: other > 1 ? String(other) : null }, `${box}-title`).node];
  const place = shown ? `${noun} ${number(skipped + 1)} to ${number(skipped + shown)} of ${number(skipped + shown + more)}` : "The list is shorter";
  const back = shown ? to("Previous page", page - 1) : to("First page", 1);
  find(`${box}-pages`).replaceChildren(...(skipped || more ? [place, ...(skipped ? back : []), ...(more ? to("Next page", page + 1) : [])] : []));
}
