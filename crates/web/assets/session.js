// All tabs share the session's cookie. A tab that shows another user than the newest one reloads, because its requests
// are now made as that user.

import { me } from "./api.js";
import { roles } from "./format.js";
import { sited } from "./site.js";

// A browser that blocks cookies has no session, and can refuse to open a channel.
if (navigator.cookieEnabled) {
  const shown = JSON.stringify([me.user, roles(me).sort()]);
  const tabs = new BroadcastChannel(sited("/session"));
  tabs.onmessage = ({ data }) => data === shown || location.reload();
  tabs.postMessage(shown);
}
