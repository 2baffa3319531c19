"use strict";
// The server streams each page. This script runs first and watches the rest arrive.
const byId = (id) => document.getElementById(id);
const all = (selector) => [...document.querySelectorAll(selector)];
document.documentElement.classList.add("script");

new MutationObserver((changes) => {
  for (const change of changes) {
    for (const node of change.addedNodes) {
      if (node.dataset) arrive(node, node.dataset);
    }
  }
}).observe(document.documentElement, { childList: true, subtree: true });

const liveRows = 500;
const raised = new WeakSet();

// raise moves a new row of the live page to the top, and drops the oldest row that is not open.
function raise(row, table) {
  raised.add(row);
  table.tHead.after(row);
  if (table.tBodies.length <= liveRows) return;
  const closed = [...table.tBodies].filter((old) => raised.has(old) && !old.querySelector("[aria-expanded=true]"));
  for (const old of closed.slice(liveRows)) old.remove();
}

function toggle(row) {
  const detail = row.nextElementSibling;
  row.querySelector(".toggle").setAttribute("aria-expanded", detail.hidden);
  detail.hidden = !detail.hidden;
}

// offerLocalZone adds the browser's time zone to the choice. The cookie holds for all ports of the host.
function offerLocalZone(choice) {
  const local = Intl.DateTimeFormat().resolvedOptions().timeZone;
  if (local && ![...choice.options].some((option) => option.value === local)) choice.add(new Option(local));
  choice.onchange = () => {
    document.cookie = `rocketstore-zone=${choice.value}; path=/; max-age=${400 * 86400}; samesite=lax`;
    location.reload();
  };
}

// offerToContinue points the link of a stopped page to the rest of its search, with the rows so far.
function offerToContinue(address) {
  for (const row of all("[data-place]")) address.searchParams.append("found", row.dataset.place);
  Object.assign(byId("resume"), { href: address, textContent: "Continue" });
}

// The live page asks for newer rows each second, and holds no connection in between.
const live = { next: null, request: null, timer: 0 };

function showLive(text, { cut = false, hint = "" } = {}) {
  if (byId("doing").textContent !== text) byId("doing").textContent = text;
  if (byId("amount").textContent !== hint) byId("amount").textContent = hint;
  byId("busy").classList.toggle("cut", cut);
}

function follow() {
  byId("busy").classList.add("following");
  byId("stop").hidden = false;
  Object.assign(byId("resume"), { hidden: true, textContent: "Continue" });
  showLive("Looking for new messages…");
  poll();
}

function poll() {
  const request = (live.request = new XMLHttpRequest()); // unlike fetch, it parses the answer
  request.open("GET", live.next);
  request.responseType = "document";
  request.timeout = 60_000;
  request.onloadend = () => {
    clearTimeout(live.timer);
    takeAnswer(request.status, request.response);
    live.timer = setTimeout(poll, 1000);
  };
  live.timer = setTimeout(showLive, 5000, "The server does not answer. New messages are not shown yet.", { cut: true });
  request.send();
}

function pause() {
  clearTimeout(live.timer);
  if (live.request) live.request.onloadend = null;
  live.request?.abort();
}

function takeAnswer(status, answer) {
  if (status === 403) {
    const text = "Cut off: the server has a new address. Open the one that “storectl serve” has printed.";
    return showLive(text, { cut: true, hint: `To go on from here, add this to it: ${live.next.slice("./".length)}` });
  }
  const newer = answer?.querySelector("#newer");
  if (!newer) {
    const reason = answer?.querySelector("[role=alert]")?.textContent ?? "the connection to the server has ended";
    return showLive(`Cut off: ${reason}.`, { cut: true, hint: "This page keeps trying, and then goes on where it was." });
  }
  const notes = new Set(all("#live .note:not(:has(a))").map((note) => note.textContent));
  for (const row of answer.querySelectorAll("#live > tbody")) {
    if (!notes.has(row.textContent)) raise(row, byId("live"));
  }
  live.next = newer.getAttribute("href");
  showLive("Following the log…");
}

function arrive(node, data) {
  if (raised.has(node)) return;
  if (node.matches("#live > tbody")) raise(node, byId("live"));
  if (node.id === "main") offerLocalZone(byId("zone"));
  if (data.address) history.replaceState(null, "", data.address);
  if (data.resume) offerToContinue(new URL(data.resume, location));
  if (data.total) {
    Object.assign(document.querySelector("progress"), { max: data.total, value: data.done });
    byId("amount").textContent = data.text;
    node.remove();
  }
  if (node.id === "done") finish();
}

// finish moves the parts that are known last to their places.
function finish() {
  for (const part of all("[data-slot]")) byId(part.dataset.slot).append(part);
  if (byId("chart")) enableChart(byId("chart"));
  live.next = byId("newer")?.getAttribute("href");
  if (live.next) follow();
  const mark = document.querySelector("#mistake mark");
  if (mark) {
    const at = mark.previousSibling?.length ?? 0;
    byId("q").setAttribute("aria-invalid", "true");
    byId("q").focus();
    byId("q").setSelectionRange(at, at);
  }
}

const isRunning = () => (live.next || !byId("done")) && byId("resume")?.hidden;

function showIncomplete(reason) {
  byId("doing").textContent = reason + (byId("live") ? " New messages are not shown." : " This page is incomplete.");
  byId("stop").hidden = document.querySelector("progress").hidden = true;
  byId("resume").hidden = false;
}

// halt closes the connection, which ends the work on the server.
function halt() {
  if (!isRunning()) return;
  pause();
  if (live.next) showLive("");
  showIncomplete("Stopped.");
  byId("resume").focus();
  window.stop();
}

document.addEventListener("readystatechange", () => {
  if (isRunning() && !byId("done")) showIncomplete("Interrupted.");
});

// Back may bring a page as it was left, with the inputs of the next search. Its results are those of its own inputs.
addEventListener("pageshow", ({ persisted }) => {
  if (persisted) for (const form of document.forms) form.reset();
});

function enableChart(chart) {
  const bars = all("#chart a");
  let anchor = null; // the first bar of the selection
  const clamp = (i) => Math.max(0, Math.min(bars.length - 1, i));
  const under = (event) => {
    const box = chart.getBoundingClientRect();
    return clamp(Math.floor(((event.clientX - box.left) / box.width) * bars.length));
  };
  const range = (i) => bars.slice(Math.min(anchor ?? i, i), Math.max(anchor ?? i, i) + 1);
  const show = (chosen) => bars.forEach((bar) => bar.classList.toggle("chosen", chosen.includes(bar)));
  const tabStop = (i) => bars.forEach((bar, n) => (bar.tabIndex = n === i ? 0 : -1));
  const zoom = (chosen) => {
    const address = new URL(chosen[0].getAttribute("href"), location);
    address.searchParams.set("until", chosen.at(-1).dataset.until);
    anchor = null;
    location.assign(address);
  };
  tabStop(0);
  chart.onpointerdown = (event) => {
    if (event.button || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    anchor = under(event);
    chart.setPointerCapture(event.pointerId);
  };
  chart.onpointermove = (event) => {
    if (chart.hasPointerCapture(event.pointerId)) show(range(under(event)));
  };
  chart.onpointerup = (event) => {
    if (chart.hasPointerCapture(event.pointerId)) zoom(range(under(event)));
  };
  chart.onpointercancel = () => {
    anchor = null;
    show([]);
  };
  chart.onkeydown = (event) => {
    const at = bars.indexOf(event.target);
    const to = { ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: bars.length, Enter: at }[event.key];
    if (to === undefined || event.altKey || event.metaKey) return;
    event.preventDefault();
    if (event.key === "Enter") return zoom(range(at));
    anchor = event.shiftKey ? (anchor ?? at) : null;
    tabStop(clamp(to));
    bars[clamp(to)].focus();
    show(range(clamp(to)));
  };
}

document.addEventListener("click", (event) => {
  const { target } = event;
  if (target.id === "stop") halt();
  if (target.id === "resume" && live.next) {
    event.preventDefault();
    follow();
    byId("stop").focus();
  }
  if (target.matches(".copy")) {
    const source = target.closest(".command")?.querySelector("code") ?? byId("body");
    navigator.clipboard.writeText(source.textContent).then(
      () => (target.textContent = "Copied"),
      () => (target.textContent = "Not allowed"),
    );
  }
  if (target.closest("a") || !(getSelection().isCollapsed || target.matches(".toggle"))) return;
  if (target.closest(".brief")) toggle(target.closest(".brief"));
  else target.closest("tr")?.querySelector("a.open")?.click();
});

document.addEventListener("keydown", (event) => {
  if (event.key === "Escape") halt();
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.matches("input, select")) return;
  if (event.key === "/") {
    event.preventDefault();
    byId("q").focus();
    byId("q").select();
  }
  if (event.key === "o" && event.target.closest(".brief")) toggle(event.target.closest(".brief"));
  const step = { j: 1, k: -1 }[event.key];
  if (step) {
    const rows = all("a.open");
    rows[rows.indexOf(document.activeElement) + step]?.focus();
  }
});
