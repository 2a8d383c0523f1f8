/** Runs a leader's CA in this process. It talks to Vault over real HTTP, while the test fires its timers. */

import { X509Certificate } from 'node:crypto'
import { CaManager } from '../../src/agent/mesh/ca/manager.ts'
import { makeLog } from '../../src/base/logging/log.ts'
import { NO_METRICS } from '../../src/base/metrics/metrics.ts'
import { seededRandom } from '../../src/base/random.ts'
import { allowAll } from '../../src/core/acl/authorizer.ts'
import { rootsAndConfig } from '../../src/core/store/mesh/connect-ca.ts'
import type { OutboundRequest } from '../../src/host/host.ts'
import { sendRequest } from '../../src/host/http-client/outbound-request.ts'
import type { Command } from '../../src/model/command.ts'
import type { IndexedCaRoots } from '../../src/model/mesh/connect-ca.ts'
import type { Caller } from '../../src/model/rpc.ts'
import { awsEnvironment } from './aws.ts'
import { makeCluster } from './cluster.ts'
import { inProcessSigner } from './signer.ts'
import { makeUntil } from './until.ts'

export type CaConfig = Record<string, unknown>

export interface LeaderOptions {
  /** The Vault settings of the agent's configuration file. Without them, the built-in provider. */
  local?: CaConfig
  dirs?: string[]
  env?: Record<string, string>
}

export const until = makeUntil(60_000)

export async function csrFor(uri: string, authority = false): Promise<string> {
  const names = [{ type: 'url', value: uri } as const]
  return (await inProcessSigner.run('request', { names, authority, keyType: 'ec', keyBits: 256 })).request
}

/** What a secondary datacenter calls in the primary. */
interface PrimaryCa {
  /** Resolves when the index of the roots exceeds the given one. */
  roots(after: number): Promise<Pick<IndexedCaRoots, 'Index'>>
  signIntermediate(request: string): Promise<string>
}

/** @param primary makes this the CA of a secondary datacenter, whose start does not wait for anything */
export function makeCaServer(primary?: PrimaryCa, datacenter = primary === undefined ? 'dc1' : 'dc2') {
  const cluster = makeCluster()
  const logged: string[] = []
  const requests: OutboundRequest[] = []
  const timers = new Set<{ at: number; run(): void }>()
  const network = { down: false }
  /** The way to the primary datacenter. */
  const wan = { down: false, signs: true }
  /** Timers with a delay of up to `skipsWaitsUpToMs` fire at once. */
  const clock = { aheadMs: 0, skipsWaitsUpToMs: -1 }
  const hooks = { beforeCommit: async (_: Command) => {} }
  let now = 0
  let authority: CaManager | undefined
  const host = {
    metrics: NO_METRICS,
    now: () => now,
    date: () => Date.now() + clock.aheadMs,
    random: seededRandom(1),
    wake(at: number, run: () => void) {
      if (at - now <= clock.skipsWaitsUpToMs) {
        const immediate = setImmediate(run)
        return () => clearImmediate(immediate)
      }
      const timer = { at, run }
      timers.add(timer)
      return () => void timers.delete(timer)
    },
    fetch(request: OutboundRequest) {
      requests.push(request)
      return network.down ? Promise.reject(new Error('network is unreachable')) : sendRequest(request)
    },
  }
  const state = () => cluster.store.read(rootsAndConfig)
  const trustDomain = () => `${state().config!.ClusterID}.consul`

  async function callPrimary(method: string, args: { MinQueryIndex: number; CSR: string }) {
    if (wan.down) throw new Error('no path to datacenter')
    if (method === 'ConnectCA.Roots') return primary!.roots(args.MinQueryIndex)
    if (!wan.signs) throw new Error('Permission denied')
    return primary!.signIntermediate(args.CSR)
  }

  async function roots(after: number) {
    await new Promise<void>((done) => {
      const check = () => {
        if (state().Index <= after) return
        unsubscribe()
        done()
      }
      const unsubscribe = cluster.store.onCommit(check)
      check()
    })
    return cluster.call('ConnectCA.Roots', { Datacenter: datacenter })
  }

  /** Steps down and leads again, in the same process. Rejects with the error that the CA logs. */
  async function reelect(): Promise<void> {
    authority!.stop()
    const from = logged.length
    const outcome = () => logged.slice(from).find((line) => /^(initialized primary|Failed to initialize)/.test(line))
    authority!.start()
    if (primary !== undefined) return
    await until('the CA has started', async () => outcome() !== undefined)
    if (outcome()!.startsWith('Failed')) throw new Error(outcome())
  }

  const server = {
    logged,
    requests,
    timers,
    network,
    wan,
    clock,
    hooks,
    state,
    trustDomain,
    reelect,
    roots,
    activeRoot: () => state().roots.find(({ Active }) => Active)!,
    stop: () => authority?.stop(),

    /** Leads as a new process on the same replicated state. */
    start({ local, dirs = [], env = {} }: LeaderOptions = {}): Promise<void> {
      authority?.stop()
      const provider = { caProvider: local ? 'vault' : 'consul', caConfig: local ?? { CSRMaxPerSecond: 0 } }
      const connect = { enabled: true, clusterId: '', vaultCredentialDirs: dirs, ...provider }
      authority = new CaManager({
        host,
        env: { ...awsEnvironment(), ...env },
        store: cluster.store,
        signer: inProcessSigner,
        tokens: { get: () => '' },
        config: { datacenter, primaryDatacenter: primary === undefined ? datacenter : 'primary', connect },
        caller: { call: callPrimary } as unknown as Caller,
        propose: (command) => hooks.beforeCommit(command).then(() => cluster.apply(command)),
        log: makeLog(
          'connect',
          ({ message, fields }) => void logged.push(`${message} ${Object.values(fields ?? {}).join(' ')}`),
          () => 'info',
        ),
      })
      return reelect()
    },

    /** Restarts as a secondary of another datacenter, or as the primary. */
    follow(next: PrimaryCa | undefined, options?: LeaderOptions): Promise<void> {
      primary = next
      return server.start(options)
    },

    store: cluster.store,
    apply: (command: Command) => cluster.apply(command),

    /** Writes the stored configuration again, with these changes and `ForceWithoutCrossSigning`. */
    force(changes: CaConfig = {}) {
      const stored = state().config!
      return authority!.configure({
        ...stored,
        Config: { ...stored.Config, ...changes },
        ForceWithoutCrossSigning: true,
      })
    },

    configure: (Config: CaConfig, Provider = 'vault', ModifyIndex = 0) =>
      authority!.configure({
        ClusterID: '',
        Provider,
        Config,
        State: null,
        ForceWithoutCrossSigning: false,
        CreateIndex: 0,
        ModifyIndex,
      }),

    /** @returns the leaf and its intermediates, in PEM */
    async leaf(): Promise<string> {
      const request = await csrFor(`spiffe://${trustDomain()}/ns/default/dc/${datacenter}/svc/web`)
      return (await authority!.sign(request, allowAll)).CertPEM
    },

    signIntermediate: async (request?: string) =>
      authority!.signIntermediate(request ?? (await csrFor(`spiffe://${trustDomain()}`, true))),

    /**
     * Advances to the earliest timer, and waits until its task has scheduled the next run.
     * @returns the time advanced
     */
    async tick(): Promise<number> {
      const { size } = timers
      const [timer] = [...timers].sort((a, b) => a.at - b.at)
      const elapsed = Math.round(timer!.at - now)
      timers.delete(timer!)
      now = timer!.at
      timer!.run()
      await until('the timer is set again', async () => timers.size === size)
      return elapsed
    },
  }
  return server
}

/** Whether signatures lead from the first certificate of the chain, through any of the others, to the root. */
export function chainsTo(chain: string, root: string): boolean {
  const [leaf, ...others] = chain
    .match(/-----BEGIN[^-]+-----[^-]+-----END[^-]+-----/g)!
    .map((pem) => new X509Certificate(pem))
  const anchor = new X509Certificate(root)
  const reaches = (certificate: X509Certificate, pool: X509Certificate[]): boolean =>
    certificate.verify(anchor.publicKey) ||
    pool.some(
      (next) =>
        certificate.verify(next.publicKey) &&
        reaches(
          next,
          pool.filter((each) => each !== next),
        ),
    )
  return reaches(leaf!, others)
}
