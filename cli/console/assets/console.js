// Says when the page is no longer as the cluster is.
const note = document.getElementById("connection");
let last = new Date();
const on = (name, act) => document.addEventListener(`htmx:${name}`, act);
const lost = () => { note.textContent = `No connection: this is from ${last.toLocaleTimeString()}. `; };
on("sse:after:connection", () => { note.textContent = ""; });
on("sse:after:message", () => { last = new Date(); });
on("sse:error", lost);
on("error", lost);
