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

async function add(n: number): Promise<void> {
    const header = { "Idempotency-Key": crypto.randomUUID() };
    for (let attempt = 0; attempt < 20; attempt++, retries++) {
        const { data, error, response } = await client.PUT("/v1/branches/{identity}", {
            params: { path: { identity: `10.7.${n}.1` }, header },
            body: { credential: "psk", secret: `branch-key-0123456789-${n}`, groups: ["G1"], site: `Shop ${n}`, labels: { batch: "one" } },
        });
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
