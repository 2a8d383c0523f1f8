/** Runs node-probes.ts, in which the real consul-esm hands its pings over to a server. */
import { join } from 'node:path'
import { test } from 'node:test'
import { icmpUnavailable, runIsolated } from '../../support/icmp.ts'

const ESM = process.env.REAL_CONSUL_ESM
const skip = ESM ? icmpUnavailable() : 'needs consul-esm: set REAL_CONSUL_ESM to its path'

test("a server continues consul-esm's pings, with the same checks and keys", { skip, timeout: 400_000 }, () =>
  runIsolated(join(import.meta.dirname, 'node-probes.ts'), [ESM!], { raw: false }),
)
