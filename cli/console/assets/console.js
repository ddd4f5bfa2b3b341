// Shows a notice while the live update stream is disconnected and the page may be stale.
const note = document.getElementById("connection");
let lastUpdate = new Date();
const on = (name, handler) => document.addEventListener(`htmx:${name}`, handler);
const showDisconnected = () => { note.textContent = `Connection lost. Last updated at ${lastUpdate.toLocaleTimeString()}. `; };
on("sse:after:connection", () => { note.textContent = ""; });
on("sse:after:message", () => { lastUpdate = new Date(); });
on("sse:error", showDisconnected);
on("error", showDisconnected);
