// Finish signing in with a link, and go on to the web UI.

import { rememberSession } from "./session.js";

rememberSession(document);
location.replace("/");
