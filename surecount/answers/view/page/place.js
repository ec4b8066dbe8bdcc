// Takes the reader to a heading, and keeps it in view while the boxes around it get their rows.
import { find } from "./show.js";

let aim = null;

function place() {
  if (!aim?.heading.checkVisibility()) return;
  if (aim.height === null) aim.heading.focus({ preventScroll: true });
  aim.heading.scrollIntoView();
  Object.assign(aim, { top: scrollY, height: document.body.offsetHeight });
}

// The heading may still be hidden. Only that of a box of details is kept in view; others get the focus.
export function leadTo(id) {
  const heading = id && find(id);
  aim = heading?.closest(".details") ? { heading, height: null } : null;
  if (aim) place();
  else heading?.focus();
}

new ResizeObserver(place).observe(document.body);
// From the reader's first move on, the page stays where it is.
for (const type of ["wheel", "touchstart", "pointerdown", "keydown"]) addEventListener(type, () => { aim = null; }, { passive: true });
addEventListener("scroll", () => {
  if (aim?.height === document.body.offsetHeight && aim.top !== scrollY) aim = null;
});
