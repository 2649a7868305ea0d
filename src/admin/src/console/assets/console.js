// Progressive enhancement for the console: forms open in a dialog, and live panels follow the server's events.
"use strict";

const dialog = document.querySelector("dialog");

async function openForm(url) {
  const response = await fetch(url);
  const form = new DOMParser().parseFromString(await response.text(), "text/html").querySelector("form.command");
  // An error or an expired login is shown as a whole page.
  if (!response.ok || !form) return location.assign(url);
  dialog.replaceChildren(form);
  dialog.showModal();
  form.querySelector("input:not([type=hidden], [readonly]), textarea, select, [data-close]").focus();
}

function updateBulkButtons() {
  for (const form of document.querySelectorAll("form.bulk")) {
    const hasSelection = new FormData(form).has("_each");
    for (const button of form.querySelectorAll("button")) button.disabled = !hasSelection;
  }
}

function follow(toggle) {
  let events;
  const shown = new Map();
  const update = (event) => {
    for (const [id, html] of JSON.parse(event.data)) {
      const output = document.querySelector(`#${id} .output`);
      // Nothing moves while the user works with it.
      const isInUse = dialog.open || output?.matches(":focus-within, :has(:checked)") || !getSelection().isCollapsed;
      if (!output || isInUse || shown.get(id) === html) continue;
      shown.set(id, html);
      output.innerHTML = html;
    }
    updateBulkButtons();
  };
  // Browsers allow few connections per server, so a hidden tab gives its own back.
  const connect = () => {
    events?.close();
    if (document.hidden || toggle.ariaPressed !== "true") return;
    events = new EventSource(toggle.dataset.live);
    events.onmessage = update;
    events.onopen = () => (toggle.textContent = "Live");
    events.onerror = () => (toggle.textContent = "Disconnected");
  };
  toggle.addEventListener("click", () => {
    toggle.ariaPressed = String(toggle.ariaPressed !== "true");
    connect();
  });
  document.addEventListener("visibilitychange", connect);
  toggle.hidden = false;
  connect();
}

document.addEventListener("submit", ({ target }) => target.querySelector("progress")?.removeAttribute("hidden"));

// A page that is itself a form keeps its links, so that ids stay unique.
if (dialog && !document.querySelector("form.command")) {
  document.addEventListener("click", (event) => {
    const link = event.target.closest("a[href^='/run/'], dialog [data-close]");
    if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    if (link.matches("[data-close]")) dialog.close();
    else openForm(link.href);
  });
  document.addEventListener("submit", (event) => {
    if (!event.target.matches(".bulk")) return;
    event.preventDefault();
    openForm(`${event.submitter.formAction}?${new URLSearchParams(new FormData(event.target))}`);
  });
  document.addEventListener("change", ({ target }) => {
    if (target.matches("[data-select-all]")) {
      for (const box of target.closest("table").querySelectorAll("[name=_each]")) box.checked = target.checked;
    }
    updateBulkButtons();
  });
  updateBulkButtons();
  document.querySelectorAll("[data-live]").forEach(follow);
}
