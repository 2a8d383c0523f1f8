/** Test setup for leaf certificates: a fake CA that signs immediately, and a manual clock. */

import { Registry } from '../../base/metrics/metrics.ts'
import { seededRandom } from '../../base/random.ts'
import { manualClock } from '../../host/clock.testing.ts'
import type { CertSigner } from '../../host/x509/signer.ts'
import { ConsulError, refused } from '../../model/errors.ts'
import type { CancelSignal } from '../../model/rpc.ts'
import { timeOf } from '../../model/time.ts'
import type { LeafRequest } from '../../serve/backend.ts'
import { CERTIFICATE_TELEMETRY } from '../telemetry/expiry.testing.ts'
import { trackLeafExpiry } from '../telemetry/leaf-expiry.ts'
import { makeLeafCerts } from './leaf-certs.ts'

const HOUR_MS = 3_600_000
export const LIFE_MS = 72 * HOUR_MS

export function setUpLeafCerts() {
  const { clocks, advance, step } = manualClock()
  /** How far the servers' clock is behind. */
  let skewMs = 0
  const signed: string[] = []
  let root = { id: 'first', index: 5 }
  let limited = false
  let unreachable = false
  const tokens: string[] = []
  /** Each datacenter has its own signing key. */
  const signerIn = (datacenter: string) => (datacenter === 'dc1' ? root.id : `${root.id} in ${datacenter}`)
  const watchers = new Set<() => void>()
  const roots = (datacenter: string) => ({
    Index: root.index,
    KnownLeader: true,
    LastContact: 0,
    ActiveRootID: root.id,
    TrustDomain: 'x.consul',
    Roots: [{ ID: root.id, Active: true, SigningKeyID: signerIn(datacenter) }],
  })
  const cached = async (
    _: string,
    args: { Datacenter: string; MinQueryIndex: number },
    { signal }: { signal?: CancelSignal },
  ) => {
    if (args.MinQueryIndex >= root.index) {
      await new Promise<void>((done) => {
        watchers.add(done)
        signal?.addEventListener('abort', done)
      })
    }
    return { reply: roots(args.Datacenter), hit: true, ageMs: 0 }
  }
  const tasks = {
    request: ({ names }: { names: { value: string }[] }) => ({ request: names.at(-1)!.value, privateKey: 'key' }),
    factsOf: (pem: string) => JSON.parse(pem),
  }
  const host = { ...clocks, random: seededRandom(1) }
  const cache = { get: cached as never }
  const registry = new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0)
  const expiry = trackLeafExpiry({ host, registry, datacenter: 'dc1', config: CERTIFICATE_TELEMETRY })
  const leaves = makeLeafCerts({
    datacenter: 'dc1',
    host,
    cache,
    observer: expiry,
    signer: {
      run: async (task: keyof typeof tasks, options: never) => tasks[task](options),
    } as unknown as CertSigner,
    caller: {
      async call(_: string, { Datacenter, CSR, Token }: { Datacenter: string; CSR: string; Token: string }) {
        if (unreachable) throw new ConsulError('no-servers')
        if (limited) throw refused('Rate limit reached, try again later', 'signing-rate-limited')
        signed.push(CSR)
        tokens.push(Token)
        const now = host.date() - skewMs
        const facts = { signerId: signerIn(Datacenter), notBefore: now, notAfter: now + LIFE_MS }
        const ModifyIndex = 10 + signed.length
        return { CertPEM: JSON.stringify(facts), ModifyIndex, ValidBefore: timeOf(facts.notAfter) }
      },
    } as never,
  })
  const settle = () => new Promise<void>((done) => setImmediate(done))
  return {
    leaves,
    host,
    cache,
    signed,
    tokens,
    registry,
    expiry,
    get: (more: Partial<LeafRequest> = {}) =>
      leaves.get({ service: 'web', names: [], token: '', index: 0, waitMs: 0, ...more }),
    /** Makes the servers unreachable, or reachable again. */
    setUnreachable(wanted: boolean) {
      unreachable = wanted
    },
    setRateLimited(wanted: boolean) {
      limited = wanted
    },
    async rotate() {
      root = { id: 'second', index: root.index + 1 }
      for (const notify of watchers) notify()
      await settle()
    },
    setSkew(ms: number) {
      skewMs = ms
    },
    advance,
    step,
  }
}
