// Calls the node that served the page. The login is a cookie that scripts cannot read; the password is not kept.

import { sentence } from "./format.js";
import { base64, bytesOf } from "./words.js";

/** The credentials, only if the browser or the node does not support the cookie. A reload forgets them. */
let authorization = null;

/** Fires "unauthenticated" when the node asks for a login. */
export const session = new EventTarget();

/** An error of the node; its status is 0 if no answer arrived. */
export class Failure extends Error {
  constructor(status, code, message) {
    super(message);
    Object.assign(this, { status, code });
  }
}

/** Exchanges a name and a password for the cookie; without a name, the secret is a token. */
export async function logIn(name, secret) {
  const field = name ? `Basic ${base64(bytesOf(`${name.replaceAll(":", "%3A")}:${secret}`))}` : `Bearer ${encodeURIComponent(secret)}`;
  // An older node behind the same load balancer accepts the credentials, but does not know the route.
  await send("v1/login", { method: "POST" }, field).catch(unlessStatus(404));
  authorization = await send("v1/overview", {}).then(() => null, (error) => (error.status === 401 ? field : null));
}

export const logOut = () => send("v1/login", { method: "DELETE" }, authorization).catch(unlessStatus(401, ...(authorization ? [404] : [])));

const unlessStatus = (...harmless) => (error) => {
  if (!harmless.includes(error.status)) throw error;
};

export async function request(path, options = {}) {
  try {
    return await send(path, options, authorization);
  } catch (error) {
    if (error.status === 401) {
      authorization = null;
      session.dispatchEvent(new Event("unauthenticated"));
    }
    throw error;
  }
}

async function send(path, { body, signal, method = body ? "POST" : "GET" }, credentials) {
  const headers = { "Kv-Console": "1" };
  if (credentials) headers.Authorization = credentials;
  if (body) headers["Content-Type"] = "application/json";
  let response, answer;
  try {
    response = await fetch(path, { method, headers, body: JSON.stringify(body), signal });
    answer = response.status === 204 ? null : await response.json();
  } catch {
    throw new Failure(0, "unreachable", "The node did not answer. If you changed something, check whether it was applied.");
  }
  if (!response.ok) throw new Failure(response.status, answer.code, sentence(answer.message ?? `error ${response.status}`));
  return answer;
}

/** Runs Redis commands; the answer has their `replies`, and the versions of the keys under `watch`. */
export const runCommands = (database, commands, watch) => request("v1/commands", { body: { database, commands, watch } });

/** Like `runCommands`, but throws if a reply is an error, also inside a transaction. */
export async function runChecked(database, commands, watch) {
  const answer = await runCommands(database, commands, watch);
  const failed = answer.replies.flat().find((reply) => reply?.error);
  if (failed) throw new Failure(200, "command", sentence(failed.error.replace(/^(ERR|NOPERM) /, "")));
  return answer;
}

/** Runs the commands atomically if the key still has this version; returns false if it has changed. */
export async function changeIfUnchanged({ database, name, version }, commands) {
  const { replies } = await runChecked(database, [["MULTI"], ...commands, ["EXEC"]], [{ key: name, version }]);
  return replies.at(-1) !== null;
}

/** Waits this long, and then until the page is visible: a hidden page costs the node nothing. */
export async function pause(milliseconds) {
  await new Promise((resolve) => setTimeout(resolve, milliseconds));
  while (document.hidden) {
    await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
  }
}
