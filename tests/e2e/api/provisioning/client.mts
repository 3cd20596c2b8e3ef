// Usage: client.mjs URL TOKEN [PID]. Adds 200 branches, 20 at a time, with a client generated from the OpenAPI document.
// Kills PID after 60 of them. Prints how many requests reported a change.
import createClient from "openapi-fetch";
import type { components, paths } from "./api.js";

declare const process: { argv: string[]; kill(pid: number, signal: string): void };
const [baseUrl, token, victim] = process.argv.slice(2);
const client = createClient<paths>({ baseUrl, headers: { Authorization: `Bearer ${token}` } });
let next = 0, finished = 0, changed = 0, retries = 0;

// @ts-expect-error The credential is an enumeration.
export const credential: components["schemas"]["branch"]["credential"] = "password";
// @ts-expect-error So is the action of an ACL entry.
export const acl: components["schemas"]["acl"] = { entries: [{ action: "allow" }] };
// @ts-expect-error Keys in the policy are typed.
export const policy: components["schemas"]["policy"] = { psk: [{ peer: 7 }] };

// A server can die between the header and the body of a response, when nginx can no longer retry. The kill rarely hits that moment.
async function fetchWithoutBody(request: Request): Promise<Response> {
    const response = await fetch(request);
    await response.arrayBuffer();
    return new Response(new ReadableStream({ start: (body) => body.error(new TypeError("terminated")) }), response);
}

async function add(n: number): Promise<void> {
    const header = { "Idempotency-Key": crypto.randomUUID() };
    for (let attempt = 0; attempt < 20; attempt++, retries++) {
        const result = await client.PUT("/v1/branches/{identity}", {
            params: { path: { identity: `10.7.${n}.1` }, header },
            body: { credential: "psk", secret: `branch-key-0123456789-${n}`, groups: ["G1"], site: `Shop ${n}`, labels: { batch: "one" } },
            fetch: n % 50 === 0 && attempt === 0 ? fetchWithoutBody : fetch,
        }).catch((error: unknown) => {
            if (!(error instanceof TypeError)) throw error; // fetch reports a network error as a TypeError.
        });
        if (!result) continue;
        const { data, error, response } = result;
        if (data) {
            changed += data.count;
            return;
        }
        if (response.status !== 503) throw new Error(`${response.status} ${JSON.stringify(error)}`);
        await new Promise((resolve) => setTimeout(resolve, 1000 * Number(response.headers.get("Retry-After"))));
    }
    throw new Error(`branch ${n}: still unavailable`);
}

await Promise.all(Array.from({ length: 20 }, async () => {
    while (next < 200) {
        await add(next++);
        if (++finished === 60 && victim) process.kill(Number(victim), "SIGKILL");
    }
}));
console.log(JSON.stringify({ finished, changed, retries }));
