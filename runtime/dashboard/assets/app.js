// Adds live updates, dialogs, suggestions, keyboard shortcuts and copy buttons. The pages also work without it.
(() => {
  "use strict";
  const one = (selector, within = document) => within.querySelector(selector);
  const all = (selector, within = document) => [...within.querySelectorAll(selector)];
  const make = (tag, properties) => Object.assign(document.createElement(tag), properties);
  const isTouch = () => matchMedia("(hover: none)").matches;
  const root = document.documentElement;

  function remember(name, value) {
    const age = value ? 365 * 86400 : 0;
    document.cookie = `${name}=${encodeURIComponent(value)}; Path=${root.dataset.prefix}; Max-Age=${age}; SameSite=Lax`;
  }
  remember("leasehold_zone", Intl.DateTimeFormat().resolvedOptions().timeZone ?? "");
  if (!one("#dialog")) return;

  /** Fetches a page. For a poll, the server may answer from its cache, and does not consume the flash message. */
  async function load(address, options = {}, isPoll = true) {
    const headers = isPoll ? { "Leasehold-Poll": "1" } : {};
    const response = await fetch(address, { headers, signal: AbortSignal.timeout(options.body ? 60000 : 15000), ...options });
    return { response, page: new DOMParser().parseFromString(await response.text(), "text/html") };
  }

  // Live updates

  let morph;
  const isTyping = (element) => element?.matches("input:not(.choice), textarea, select");
  htmx.registerExtension("leasehold", {
    init: (api) => void (morph = api.morph),
    htmx_before_morph_node: (element) => !(element.tagName === "FORM" && isTyping(one(":focus", element))),
    htmx_before_morph_attr(element, { attrName }) {
      if (attrName === "class" && element.matches(".mark, .pill") && !matchMedia("(prefers-reduced-motion)").matches) {
        element.animate({ opacity: [0.2, 1] }, 150);
      }
      return !(attrName === "open" && element.tagName === "DETAILS") && !element.matches(".hinge");
    },
  });

  /** Reorders the new page so that a list that is in use keeps its rows. A button then offers the new ones. */
  function hold(list, page) {
    const next = all("[data-rows]", page).find((other) => other.dataset.rows === list.dataset.rows);
    const isUsed = (list.closest(".card") ?? list).matches(":hover, :has(:focus-visible, .choice:checked)") || isTouch();
    const rows = [...list.children];
    if (!next || !isUsed || !rows.length || [...rows, ...next.children].some((row) => !row.id)) return;
    const fresh = new Map([...next.children].map((row) => [row.id, row]));
    const size = fresh.size;
    next.replaceChildren(...rows.map((row) => fresh.get(row.id) ?? row.cloneNode(true)));
    const gone = rows.filter((row) => !fresh.delete(row.id)).length;
    if (!fresh.size && !gone) return;
    const textContent = fresh.size ? `${fresh.size}${fresh.size === size && size >= 50 ? "+" : ""} new` : `${gone} gone`;
    next.closest(".card, .cards")?.append(make("button", { className: "button main fresh", type: "button", textContent }));
  }

  function show(page, holds) {
    if (holds) all("[data-rows]").forEach((list) => hold(list, page));
    for (const id of ["#page", "#sections", "#nodes", "#crumbs", "#pulse"]) morph(one(id), one(id, page), true);
    one("#page").dataset.poll = one("#page", page).dataset.poll ?? "";
    one("#away").textContent = "";
    document.title = page.title;
    document.dispatchEvent(new Event("leasehold:shown"));
  }

  let timer;
  /** Counts the requests for the page, so that a late response to an earlier request is ignored. */
  let turn = 0;

  function plan() {
    clearTimeout(timer);
    const pace = Number(one("#page").dataset.poll);
    if (pace && !document.hidden) timer = setTimeout(poll, pace);
  }

  async function poll(holds = true) {
    const mine = ++turn;
    const { response, page } = await load(location.href).catch(() => ({}));
    if (mine !== turn) return;
    if (response?.redirected) return location.reload();
    if (response?.status < 500 && one("#dialog", page)) show(page, holds);
    else one("#away").textContent ||= `No response since ${one("#pulse a").textContent}. Trying again.`;
    plan();
  }

  async function visit(address, isNew) {
    const mine = ++turn;
    clearTimeout(timer);
    const { response, page } = await load(address, {}, false).catch(() => ({}));
    if (mine !== turn) return;
    if (!response?.ok || response.redirected || !one("#dialog", page)) return location.assign(address);
    if (isNew) history.pushState(null, "", address);
    shown = location.pathname + location.search;
    show(page, false);
    plan();
  }

  let shown = location.pathname + location.search;
  addEventListener("popstate", () => shown === location.pathname + location.search || visit(location.href, false));
  document.addEventListener("visibilitychange", () => (Number(one("#page").dataset.poll) && !document.hidden ? poll() : plan()));
  plan();

  // Dialogs

  const dialog = one("#dialog");
  const NO_ANSWER = "No response from the server. The change may or may not have been made.";

  /** Shows the question or the error of a page in the dialog. Returns false if it has neither. */
  function offer(page) {
    const content = one("#dialog", page) && one("#question, #trouble", page);
    if (!content) return false;
    const heading = one("h1", content);
    heading.replaceWith(make("h2", { textContent: heading.textContent }));
    dialog.ariaLabel = heading.textContent;
    dialog.replaceChildren(content);
    // A focused field would bring up a phone's keyboard, over the question.
    if (isTouch() && !one("[autofocus]", content)) Object.assign(one("h2", content), { tabIndex: -1, autofocus: true });
    if (!dialog.open) dialog.showModal();
    return true;
  }

  async function open(link, address = link.getAttribute("href")) {
    if (link.ariaBusy) return;
    link.ariaBusy = "true";
    const { page } = await load(address).catch(() => ({}));
    link.ariaBusy = null;
    if (!page || !offer(page)) location.assign(address);
  }

  dialog.addEventListener("submit", async (event) => {
    const form = event.target;
    if (form.getAttribute("method") !== "post") return;
    event.preventDefault();
    const button = event.submitter ?? form;
    if (button.ariaBusy) return;
    button.ariaBusy = "true";
    const body = new URLSearchParams(new FormData(form, event.submitter));
    const { response, page } = await load(form.getAttribute("action"), { method: "POST", body }).catch(() => ({}));
    if (response?.redirected) return location.assign(response.url);
    if (response?.status === 401) return location.reload();
    button.ariaBusy = null;
    if (page && one("#dialog", page) && !one("#trouble", page)) {
      if (offer(page)) return;
      // The answer is a page of its own, such as a key that is shown once.
      turn++;
      clearTimeout(timer);
      dialog.close();
      return show(page, false);
    }
    const textContent = (page && one("#trouble p", page)?.textContent) ?? NO_ANSWER;
    one(".notice[role=alert]", form)?.remove();
    all(":scope > div > .row", form).at(-1).before(make("p", { className: "notice bad", role: "alert", textContent }));
  });
  dialog.addEventListener("close", () => dialog.open || dialog.replaceChildren());

  /** Votes without leaving the inbox. The answered card keeps its place, so no other slides under the pointer. */
  async function vote(form, button) {
    if (button.ariaBusy) return;
    button.ariaBusy = "true";
    turn++;
    clearTimeout(timer);
    const options = { method: "POST", body: new URLSearchParams() };
    const { response, page } = await load(form.getAttribute("action"), options, false).catch(() => ({}));
    if (response?.status === 401) return location.reload();
    const textContent = (page && one("#said p, #trouble p", page)?.textContent) ?? NO_ANSWER;
    form.parentElement?.replaceChildren(make("b", { role: "status", textContent }));
    if (response?.redirected && response.ok) {
      one("#said").replaceChildren(...one("#said", page).children);
      fade();
      turn++;
      show(page, true);
    }
    plan();
  }

  document.addEventListener("submit", (event) => {
    const { target: form, submitter: button } = event;
    if (form.matches(".inbox .act")) vote(form, button);
    else if (form.matches("#choice")) open(button, `${button.formAction}?${new URLSearchParams(new FormData(form))}`);
    else return;
    event.preventDefault();
  });

  // Clicks

  /** The last click on a button. The second half of a double click must not hit whatever has replaced that button. */
  let press;
  for (const type of ["mousedown", "click"]) {
    addEventListener(type, (event) => {
      // A click that comes from the keyboard has `detail` 0.
      if (!event.detail) return;
      if (press && event.timeStamp - press.timeStamp < 1000 && Math.hypot(event.x - press.x, event.y - press.y) < 12) {
        event.preventDefault();
        event.stopPropagation();
      } else if (type === "click" ? event.target.closest(".button, [data-dialog], [data-dismiss]") : event.target === dialog) {
        press = event;
      }
    }, true);
  }

  async function copy(button) {
    const text = button.dataset.copy || one("pre", button.parentElement).textContent;
    try {
      await navigator.clipboard.writeText(text);
    } catch {
      // `navigator.clipboard` is not available on pages without TLS.
      const area = make("textarea", { className: "unseen", value: text });
      button.after(area);
      area.select();
      const isCopied = document.execCommand("copy");
      area.remove();
      button.focus();
      if (!isCopied) return;
    }
    const flip = (isDone) => {
      button.classList.toggle("copied", isDone);
      one("use", button)?.setAttribute("href", isDone ? "#i-completed" : "#i-copy");
    };
    flip(true);
    setTimeout(flip, 1200, false);
  }

  /** Switches to the other theme. If that is the system's, the pages follow the system again. */
  function switchTheme() {
    const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
    root.dataset.theme = (root.dataset.theme ?? system) === "dark" ? "light" : "dark";
    if (root.dataset.theme === system) delete root.dataset.theme;
    remember("leasehold_theme", root.dataset.theme ?? "");
  }

  const closeMenus = (except) => all(".menu[open]").forEach((menu) => (menu.open = menu.contains(except)));
  const dismiss = () => one("#said").replaceChildren();
  let fading;
  const fade = () => (clearTimeout(fading), (fading = setTimeout(dismiss, 12000)));

  const CLICKS = [
    ["a[data-dialog]", (link) => (closeMenus(null), open(link))],
    ["a[data-soft]", (link) => visit(link.getAttribute("href"), true)],
    ["dialog [data-close]", () => dialog.close()],
    ["[data-copy]", copy],
    ["[data-theme-switch]", switchTheme],
    ["[data-dismiss]", dismiss],
    [".hinge", (hinge) => (hinge.ariaExpanded = String(hinge.ariaExpanded !== "true"))],
    ["[data-choose-all]", () => all(".choice").forEach((box) => (box.checked = true))],
    [".fresh", () => poll(false)],
  ];

  document.addEventListener("click", (event) => {
    closeMenus(event.target);
    if (event.defaultPrevented || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    for (const [selector, act] of CLICKS) {
      const element = event.target.closest(selector);
      if (element) return event.preventDefault(), act(element);
    }
  });
  document.addEventListener("mousedown", ({ target }) => target.tagName === "DIALOG" && target.close());
  document.addEventListener("toggle", ({ target }) => target.matches(".switch[open]") && !isTouch() && one("input", target)?.select(), true);
  fade();

  const sections = one("#sections");
  const present = one("[aria-current]", sections)?.getBoundingClientRect();
  if (present?.right > innerWidth) sections.scrollLeft = present.left - (innerWidth - present.width) / 2;

  // Keys

  function step(by) {
    const rows = all("#page [data-rows] > *").filter((row) => one("a[href]", row)?.checkVisibility());
    const at = rows.findIndex((row) => row.contains(document.activeElement));
    const row = rows[Math.min(Math.max(at + by, 0), rows.length - 1)];
    if (row) one("a[href]", row).focus();
  }

  const KEYS = {
    "/": () => one("#find").select(),
    f: () => one("#filter")?.focus(),
    j: () => step(1),
    k: () => step(-1),
    x: () => one("tr:focus-within .choice")?.click(),
    "?": () => one("#keys").showModal(),
  };

  document.addEventListener("keydown", (event) => {
    if (event.key === "Escape") {
      one(".menu[open] summary")?.focus();
      closeMenus(null);
    }
    if (event.ctrlKey || event.metaKey || event.altKey || isTyping(event.target) || one("dialog[open]")) return;
    if (Object.hasOwn(KEYS, event.key)) event.preventDefault(), KEYS[event.key]();
  });

  // The filter completes its last word. A native `datalist` can only match the whole field.

  const filter = one("#filter");
  const choices = one("#choices");
  if (!choices) return;
  const lastWord = () => filter.value.match(/(?:[^\s"]|"[^"]*"?)*$/)[0];
  filter.removeAttribute("list");
  Object.assign(filter, { role: "combobox", ariaAutoComplete: "list", ariaExpanded: "false" });
  filter.setAttribute("aria-controls", choices.id);

  function list(options) {
    choices.replaceChildren(...options.map(({ value, label }, index) => {
      const item = make("li", { id: `choice-${index}`, role: "option" });
      item.append(make("span", { textContent: value }), make("small", { textContent: label }));
      return item;
    }));
    choices.hidden = !options.length;
    filter.ariaExpanded = String(!choices.hidden);
    filter.removeAttribute("aria-activedescendant");
  }

  function suggest() {
    const word = lastWord().toLowerCase();
    const name = word.slice(0, word.indexOf(":") + 1);
    const fits = (value) => {
      if (value.endsWith(":")) return !name && value.startsWith(word);
      return word && value.startsWith(name) && value.slice(value.indexOf(":") + 1).includes(word.slice(name.length));
    };
    list(all("#suggested option").filter(({ value }) => fits(value.toLowerCase())).slice(0, 9));
  }

  function choose(item) {
    const value = item.firstChild.textContent;
    filter.value = filter.value.slice(0, filter.value.length - lastWord().length) + value;
    if (value.endsWith(":")) suggest();
    else filter.form.requestSubmit();
  }

  filter.addEventListener("focus", suggest);
  filter.addEventListener("input", suggest);
  filter.addEventListener("blur", () => list([]));
  choices.addEventListener("mousedown", (event) => {
    event.preventDefault();
    if (event.target.closest("li")) choose(event.target.closest("li"));
  });
  filter.addEventListener("keydown", (event) => {
    const items = [...choices.children];
    const at = items.findIndex((item) => item.ariaSelected === "true");
    const by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (by && items.length) {
      const next = items.at(at < 0 && by < 0 ? -1 : (at + by) % items.length);
      items.forEach((item) => (item.ariaSelected = String(item === next)));
      filter.setAttribute("aria-activedescendant", next.id);
    } else if (event.key === "Enter" && at >= 0) choose(items[at]);
    else if (event.key === "Escape") items.length ? list([]) : filter.blur();
    else if (event.key === "Backspace" && !filter.value && !event.repeat) all(".chip", filter.form).at(-1)?.focus();
    else return;
    event.preventDefault();
  });
})();
