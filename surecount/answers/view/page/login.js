// The token of this tab, and the form that asks for it.
import { find } from "./show.js";

const STORED = "token";
// Mail and chat programs put quotes and invisible characters around what is copied from them.
const QUOTED = /^["'`\p{Pi}\p{Pf}„‚](.*)["'`\p{Pi}\p{Pf}]$/u;
const visibleOnly = (text) => text.replace(/[\p{Cc}\p{Cf}]/gu, "").trim();

export const token = () => sessionStorage.getItem(STORED);

// A header holds bytes, and the view reads them as UTF-8.
export const authorization = (text) => (text === null ? {} : { Authorization: `Bearer ${String.fromCharCode(...new TextEncoder().encode(text))}` });

// Keeps the token of the link that the view prints, and takes it out of the address. Tells whether there was one.
export function takeToken() {
  const given = new URLSearchParams(location.hash.slice(1)).get("token");
  if (given === null) return false;
  sessionStorage.setItem(STORED, visibleOnly(given));
  history.replaceState(null, "", location.pathname + location.search);
  return true;
}

// Shows the form after the view has refused the token `sent`, which is null if the request had none.
export function askForToken(sent) {
  if (sent !== token()) return; // the user has given another one meanwhile
  sessionStorage.removeItem(STORED);
  const wasHidden = find("login").hidden;
  find("login").hidden = false;
  for (const id of ["main", "logout", "state", "problem"]) find(id).hidden = true;
  if (sent !== null) find("login-failed").textContent = "The view does not accept this token. Copy it again, or ask for a new link.";
  if (wasHidden || sent !== null) find("token").select();
}

export function showLoggedIn() {
  find("login").hidden = true;
  find("login").reset();
  find("login-failed").textContent = "";
  for (const id of ["main", "state", "problem"]) find(id).hidden = false;
}

// There must be a way out for each token, also for one that a proxy refuses.
export function showLogout() {
  find("logout").hidden = token() === null;
}

export function onLogin(listener) {
  find("login").addEventListener("submit", (event) => {
    event.preventDefault();
    sessionStorage.setItem(STORED, visibleOnly(find("token").value).replace(QUOTED, "$1").trim());
    find("login-failed").textContent = "";
    Object.assign(find("problem"), { textContent: "", hidden: false }); // the view may be down
    listener();
  });
  addEventListener("hashchange", () => takeToken() && listener());
}

// A new page has none of the numbers, and the address no longer names a customer.
find("logout").addEventListener("click", () => {
  sessionStorage.removeItem(STORED);
  location.replace(location.pathname);
});
// Back may bring up a page from before the log-out, with its numbers.
addEventListener("pageshow", (event) => event.persisted && location.reload());
