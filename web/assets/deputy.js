// Optional comfort for Deputy's pages: live regions, countdowns and copy buttons. The server renders all content.

const requestTimeout = 8000;
const retryPause = 2000;
const maxFailures = 150;

/** @param {ParentNode} root */
function enhance(root) {
  for (const button of root.querySelectorAll("button[data-copy]")) {
    button.removeAttribute("hidden");
    button.addEventListener("click", () => copy(button));
  }
  for (const element of root.querySelectorAll("[data-left-ms]")) {
    countDown(element, performance.now() + Number(element.getAttribute("data-left-ms")));
  }
}

/** @param {Element} button */
async function copy(button) {
  const source = button.previousElementSibling;
  if (!source) return;
  try {
    await navigator.clipboard.writeText(source.textContent ?? "");
    button.textContent = "Copied";
  } catch {
    getSelection()?.selectAllChildren(source);
    button.textContent = "Selected";
  }
}

/**
 * @param {Element} element
 * @param {number} end on the monotonic clock, because the browser's date may be wrong
 */
function countDown(element, end) {
  const left = Math.max(0, end - performance.now());
  element.textContent = `${Math.ceil(left / 1000)} s`;
  if (left > 0 && element.isConnected) setTimeout(countDown, 200, element, end);
}

/**
 * Fetches this page again, and returns its element with the id.
 * @param {string} id
 * @returns {Promise<Element | null>}
 */
async function fetchRegion(id) {
  try {
    const response = await fetch(location.href, { redirect: "error", signal: AbortSignal.timeout(requestTimeout) });
    return new DOMParser().parseFromString(await response.text(), "text/html").getElementById(id);
  } catch {
    return null;
  }
}

/**
 * Polls until the region arrives without data-live. A stream would hold one of the browser's six connections.
 * @param {Element} region
 */
async function follow(region) {
  const status = Object.assign(document.createElement("p"), { className: "sr-only", role: "status" });
  region.before(status);
  let shown = region.innerHTML;
  for (let failures = 0; region.hasAttribute("data-live") && failures < maxFailures; ) {
    await new Promise((resume) => setTimeout(resume, failures ? retryPause : Number(region.getAttribute("data-live"))));
    if (document.hidden) continue;
    const next = await fetchRegion(region.id);
    failures = next ? 0 : failures + 1;
    const message = next
      ? (next.querySelector("[data-announce]")?.textContent ?? "")
      : "Updates are not arriving, so this page may be out of date. Reload it to see why.";
    status.className = next ? "sr-only" : "notice warn";
    if (status.textContent !== message) status.textContent = message;
    if (!next) continue;
    if (!next.hasAttribute("data-live")) region.removeAttribute("data-live");
    if (next.innerHTML === shown) continue;
    shown = next.innerHTML;
    const focused = region.contains(document.activeElement) && document.activeElement?.id;
    region.replaceChildren(...next.childNodes);
    enhance(region);
    if (focused) document.getElementById(focused)?.focus({ preventScroll: true });
  }
}

document.querySelectorAll("[data-live]").forEach(follow);
enhance(document);
