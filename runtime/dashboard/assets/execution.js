
// Streams an execution's output, and scrolls to the selected row or flow member.
(() => {
  "use strict";
  /** The maximum number of characters of output on the page. Older output is removed. */
  const KEPT = 262144;
  let following;

  /** Returns the spans of a step that still count. The step "" stands for all frames outside steps. */
  const spansOf = (step) => [...following.block.children].filter((span) => span.step === step && !span.className);

  function withdraw(step) {
    for (const span of spansOf(step)) span.className = "withdrawn";
  }

  /** Applies an event by the rules of the SDKs' `Transcript`. Withdrawn text is only hidden. */
  function apply(name, { text, attempt, step, isMark, hasFailed, isCompleted }) {
    following.hasFailed = hasFailed ?? following.hasFailed;
    if (isCompleted && following.hasFailed) withdraw("");
    if (name === "text") {
      if (attempt !== following.attempt) withdraw("");
      following.attempt = attempt;
      if (isMark || spansOf(step).some((span) => span.attempt !== attempt)) withdraw(step);
    }
    if (text) append(following.block, text, name === "text" ? { step, attempt } : { className: "remark" });
  }

  function append(block, textContent, fields) {
    const isAtEnd = block.scrollHeight - block.scrollTop - block.clientHeight < 40;
    const last = (fields.step && spansOf(fields.step).at(-1)) || block.lastElementChild;
    if (last && !last.className && last.step === fields.step && last.textContent.length < 4096) last.firstChild.appendData(textContent);
    else block.insertBefore(Object.assign(document.createElement("span"), fields, { textContent }), last?.nextSibling ?? null);
    following.size += textContent.length;
    while (following.size > KEPT && block.childElementCount > 1) {
      following.size -= block.firstElementChild.textContent.length;
      block.firstElementChild.remove();
    }
    if (isAtEnd) block.scrollTop = block.scrollHeight;
  }

  /** Connects only while the output is visible, because browsers allow only six connections to a host. */
  function follow() {
    const block = document.querySelector("[data-follow]");
    const isSame = following?.block === block && following?.id === block?.id;
    if (!isSame || document.hidden) following?.source?.close();
    if (!isSame) following = block ? { block, id: block.id, size: 0 } : undefined;
    const mine = following;
    if (!mine || mine.hasEnded || document.hidden || (mine.source && mine.source.readyState !== EventSource.CLOSED)) return;
    const address = new URL(block.dataset.follow, location.href);
    if (mine.cursor) address.searchParams.set("cursor", mine.cursor);
    mine.source = new EventSource(address);
    for (const name of ["text", "remark", "end"]) {
      mine.source.addEventListener(name, ({ data, lastEventId }) => {
        // The stream starts at the first attempt, so it replaces the output that came with the HTML.
        if (!mine.cursor && name !== "end") block.replaceChildren();
        mine.cursor = lastEventId;
        apply(name, JSON.parse(data));
        if (name === "end") (mine.hasEnded = true), mine.source.close();
      });
    }
  }

  /** Scrolls a large graph to its chosen or failed box, once for each such box and width. */
  let centred;
  function centre() {
    const box = document.querySelector("[data-centre]");
    const view = `${box?.getAttribute("href")} ${innerWidth}`;
    if (view === centred) return;
    centred = view;
    if (!box) return;
    const graph = box.closest(".graph");
    const [inner, outer] = [box, graph].map((element) => element.getBoundingClientRect());
    if (inner.left < outer.left || inner.right > outer.right) graph.scrollLeft += inner.x - outer.x - (outer.width - inner.width) / 2;
    if (inner.top < outer.top || inner.bottom > outer.bottom) graph.scrollTop += inner.y - outer.y - (outer.height - inner.height) / 2;
  }

  let hasChosen = false;
  function shown() {
    follow();
    centre();
    if (hasChosen) document.querySelector("#chosen > header")?.scrollIntoView({ block: "nearest" });
    hasChosen = false;
  }

  document.addEventListener("click", ({ target }) => (hasChosen = Boolean(target.closest("[data-choose]"))), true);
  document.addEventListener("leasehold:shown", shown);
  document.addEventListener("visibilitychange", follow);
  addEventListener("resize", centre);
  shown();
})();
