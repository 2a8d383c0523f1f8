/**
 * The service mesh CA, which runs while this server is the leader. It manages the roots and signs certificates for
 * services and agents. In the primary datacenter it creates its own root; in a secondary one, the primary's root signs
 * its intermediate.
 */

import { isDeepStrictEqual } from 'node:util'
import { type BackoffPolicy, backoffMs } from '../../base/backoff.ts'
import { limitReporter } from '../../base/limits.ts'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { uuid } from '../../base/random.ts'
import type { Millis } from '../../base/units.ts'
import { initialConfiguration as firstConfiguration, pruneRootsCommand, stateOf } from '../../core/leader/ca.ts'
import { POLICIES } from '../../core/live/policies.ts'
import type { Store } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { CertSigner } from '../../host/x509/signer.ts'
import type { Command, Result } from '../../model/command.ts'
import { ConsulError, refused } from '../../model/errors.ts'
import type { CaConfiguration, CaRoot } from '../../model/mesh/connect-ca.ts'
import type { Caller } from '../../model/rpc.ts'
import type { AgentTokens } from '../acl/tokens.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { type Watch, watchQuery } from '../live/watch.ts'
import type { UnusedAuthorities } from './aws-pca.ts'
import { builtInProvider } from './built-in.ts'
import { initializePrimary, isSameConfiguration, maintainSigningCert, reconfigurePrimary } from './primary.ts'
import type { Provider } from './provider.ts'
import { adoptPrimaryRoot } from './secondary.ts'
import { makeLeafSigner, type Sign } from './signing.ts'
import { makeCaState } from './state.ts'
import { vaultProvider } from './vault.ts'
import type { FilePolicy } from './vault-files.ts'
import { checkRootKeyKept, type Environment, validVaultSettings } from './vault-settings.ts'
import type { LoginCache } from './vault-token.ts'

const BACKOFF: BackoffPolicy = { firstMs: 1_000, maxMs: 60_000 }
/** How often the leader checks whether the intermediate needs renewal, or the provider has a new root. */
const RENEWAL_INTERVAL_MS: Millis = 3_600_000

export interface CaManagerDeps {
  config: Pick<RuntimeConfig, 'datacenter' | 'primaryDatacenter' | 'connect'>
  host: Pick<Host, 'now' | 'date' | 'wake' | 'random' | 'fetch' | 'metrics'>
  store: Pick<Store, 'read'>
  caller: Pick<Caller, 'call'>
  /** The agent's tokens. The primary datacenter signs an intermediate only for a token with `operator:write`. */
  tokens: Pick<AgentTokens, 'get'>
  signer: CertSigner
  /** For the `VAULT_*` and `AWS_*` variables. Defaults to `process.env`. */
  env?: Environment
  propose(command: Command): Promise<{ result: Result }>
  log: Log
}

export interface CaManager {
  start(): void
  stop(): void
  sign: Sign
  /** Signs the intermediate CSR of a secondary datacenter. @returns PEM */
  signIntermediate(request: string): Promise<string>
  configure(requested: CaConfiguration): Promise<void>
}

const isEmpty = (state: CaConfiguration['State']) => Object.keys(state ?? {}).length === 0

/** Does nothing if Connect is disabled. */
export function makeCaManager(deps: CaManagerDeps): CaManager {
  const { config, host, store, caller, tokens, signer, env = process.env, log } = deps
  const { connect, datacenter, primaryDatacenter } = config
  const isPrimary = primaryDatacenter === datacenter
  const rows = makeCaState(store, deps.propose)
  const logins: LoginCache = {}
  const unusedAuthorities: UnusedAuthorities = new Map()
  /** Identifies the current leadership term; work started in an earlier one is abandoned. */
  let term: object | undefined
  let provider: Provider | undefined
  /** The active root of the primary datacenter. */
  let primaryRoot: CaRoot | undefined
  let cancelRetry: Cancel = () => {}
  let cancelRenewal: Cancel = () => {}
  let rootsWatch: Watch | undefined
  /** Serializes changes to the root and the configuration. */
  let queue: Promise<unknown> = Promise.resolve()

  function serialize<T>(run: () => Promise<T>): Promise<T> {
    const result = queue.then(run)
    queue = result.catch(() => {})
    return result
  }

  async function makeProvider(configuration: CaConfiguration): Promise<Provider> {
    const { Provider: name } = configuration
    if (name !== 'consul' && name !== 'vault' && name !== 'aws-pca') {
      throw new ConsulError('refused', `could not initialize provider: unknown CA provider "${name}"`)
    }
    try {
      const common = { host, signer, isPrimary, log: log.named(name) }
      if (name === 'aws-pca') {
        const { awsPcaProvider } = await import('./aws-pca.ts')
        return awsPcaProvider({ ...common, env, rows, datacenter, unused: unusedAuthorities }, configuration)
      }
      return name === 'vault'
        ? await vaultProvider({ ...common, env, logins, filePolicy: filePolicy() }, configuration)
        : builtInProvider({ ...common, store, write: rows.write }, configuration)
    } catch (error) {
      throw new ConsulError('refused', `error configuring provider: ${messageOf(error)}`, { cause: error })
    }
  }

  /** An invalid configuration grants access to no file. */
  const filePolicy = (): FilePolicy => ({
    allowedDirs: connect.vaultCredentialDirs,
    local: validVaultSettings(initialConfiguration(''), env),
    stored: validVaultSettings(rows.configuration(), env),
  })

  /**
   * Installs the provider if the term is still current. Stops whichever provider is left unused, so that it does not
   * keep renewing its token.
   */
  function install(startedTerm: object | undefined, created: Provider): void {
    const unused = term === startedTerm ? provider : created
    if (term === startedTerm) provider = created
    created.onInstalled?.()
    if (unused !== provider) unused?.stop?.()
  }

  const initialConfiguration = (clusterId: string) =>
    firstConfiguration(connect.caProvider, connect.caConfig, clusterId)
  const primaryDeps = (startedTerm: object | undefined) => ({
    host,
    store,
    rows,
    signer,
    makeProvider,
    log,
    assertLeader() {
      if (term !== startedTerm) throw new ConsulError('not-leader')
    },
  })
  const secondary = {
    host,
    store,
    rows,
    signer,
    log,
    signAtPrimary: (CSR: string) =>
      caller.call('ConnectCA.SignIntermediate', {
        Datacenter: primaryDatacenter,
        CSR,
        Token: tokens.get('replication'),
      }),
  }

  async function startPrimary(startedTerm: object): Promise<void> {
    const first = () => initialConfiguration(connect.clusterId || uuid(host.random))
    install(startedTerm, await initializePrimary(primaryDeps(startedTerm), first))
  }

  /** A new leader signs with the stored intermediate, also while the primary datacenter is unreachable. */
  async function resumeSecondary(startedTerm: object): Promise<void> {
    const configuration = rows.configuration()
    if (provider === undefined && configuration !== undefined && rows.active() !== undefined)
      install(startedTerm, await makeProvider(configuration))
  }

  async function initialize(startedTerm: object, attempt = 1): Promise<void> {
    try {
      await serialize(() => (isPrimary ? startPrimary(startedTerm) : resumeSecondary(startedTerm)))
    } catch (error) {
      if (term !== startedTerm) return
      log.error('Failed to initialize Connect CA', { error: messageOf(error) })
      cancelRetry = host.wake(host.now() + backoffMs(BACKOFF, attempt), () => void initialize(startedTerm, attempt + 1))
    }
  }

  /** @param root the primary datacenter's active root */
  async function syncFromPrimary(startedTerm: object, root: CaRoot): Promise<void> {
    if (term !== startedTerm) return
    // Set first, so that a configuration with which the provider fails can be replaced.
    primaryRoot = root
    if (rows.configuration() === undefined) await rows.write({ Op: 'set-config', Config: initialConfiguration('') })
    const [stored, ClusterID] = [rows.configuration()!, root.ExternalTrustDomain]
    const created = (stored.ClusterID === ClusterID && provider) || (await makeProvider({ ...stored, ClusterID }))
    install(startedTerm, created)
    if (term === startedTerm) await adoptPrimaryRoot(secondary, created, root)
  }

  /** Schedules the periodic renewal of the intermediate that signs leaf certificates, if there is one. */
  function scheduleRenewal(startedTerm: object): void {
    cancelRenewal = host.wake(host.now() + RENEWAL_INTERVAL_MS, () => {
      serialize(() => renewIfDue(startedTerm)).catch((error: unknown) => {
        if (term === startedTerm) log.error('error renewing intermediate certs', { error: messageOf(error) })
      })
      scheduleRenewal(startedTerm)
    })
  }

  async function renewIfDue(startedTerm: object): Promise<void> {
    const configuration = rows.configuration()
    if (provider === undefined || configuration === undefined) return
    const pruned = store.read((txn) => pruneRootsCommand(txn, host.date()))
    if (pruned !== undefined) {
      log.info('pruning old unused root CA')
      await rows.propose(pruned)
    }
    if (isPrimary) await maintainSigningCert(primaryDeps(startedTerm), provider, configuration)
    else if (primaryRoot !== undefined) await adoptPrimaryRoot(secondary, provider, primaryRoot)
  }

  /** Adopts a root that was rotated in the provider, without waiting for the next periodic check. */
  async function syncRoot(startedTerm: object | undefined): Promise<void> {
    const configuration = rows.configuration()
    if (isPrimary && provider?.externalRoot && configuration)
      await maintainSigningCert(primaryDeps(startedTerm), provider, configuration)
  }

  return {
    start() {
      if (!connect.enabled) return
      const startedTerm = {}
      term = startedTerm
      scheduleRenewal(startedTerm)
      void initialize(startedTerm)
      if (isPrimary) return
      rootsWatch = watchQuery(host, POLICIES.replication, {
        read: (blocking, signal) =>
          caller.call('ConnectCA.Roots', { ...blocking, Datacenter: primaryDatacenter }, { signal }),
        async onReply({ Roots, ActiveRootID }) {
          const root = Roots?.find(({ ID }) => ID === ActiveRootID)
          if (root !== undefined) await serialize(() => syncFromPrimary(startedTerm, root))
        },
        onError: (error) =>
          log.warn('failed to get an intermediate certificate from the primary datacenter, will retry', {
            error: messageOf(error),
          }),
      })
    },

    stop() {
      term = undefined
      provider?.stop?.()
      provider = undefined
      primaryRoot = undefined
      cancelRetry()
      cancelRenewal()
      rootsWatch?.stop()
      rootsWatch = undefined
    },

    sign: makeLeafSigner({
      reportLimit: limitReporter({ now: () => host.now(), metrics: host.metrics, log }),
      host,
      datacenter,
      signer,
      rows,
      provider: () => provider,
      reconfigured: () => queue,
    }),

    // Serialized with rotations: a secondary asks as soon as the new root is committed, before its provider is installed.
    // After a refusal, Consul's secondaries adopt the root without an intermediate, and can no longer sign.
    signIntermediate: (request) =>
      serialize(async () => {
        // Adopt a root rotated in the provider first, or the secondary could get an intermediate from a root that is not
        // trusted yet.
        await syncRoot(term)
        if (provider === undefined) throw new ConsulError('refused', 'CA has not finished initializing')
        return provider.signIntermediate(request)
      }),

    configure: (requested) =>
      serialize(async () => {
        const startedTerm = term
        const before = rows.configuration() ?? initialConfiguration(connect.clusterId || uuid(host.random))
        // `State` is read-only, but a caller doing a read-modify-write may send it back unchanged.
        const isStateUnchanged = isEmpty(requested.State) || isDeepStrictEqual(requested.State, before.State)
        if (!isStateUnchanged) throw refused('CA Provider State is read-only', 'ca-state-read-only')
        if (isSameConfiguration(requested, before)) return syncRoot(startedTerm)
        // The cluster ID is immutable, and callers need not send it.
        const ClusterID = primaryRoot?.ExternalTrustDomain ?? before.ClusterID
        const next = { ...requested, ClusterID, State: stateOf(requested, before) }
        if (isPrimary) {
          if (rows.active() !== undefined) checkRootKeyKept(before, next, env)
          install(startedTerm, await reconfigurePrimary(primaryDeps(startedTerm), provider, next))
          return
        }
        if (primaryRoot === undefined) throw new ConsulError('refused', 'CA has not finished initializing')
        const created = await makeProvider(next)
        try {
          await adoptPrimaryRoot(secondary, created, primaryRoot, next)
        } catch (error) {
          created.stop?.()
          throw error
        }
        install(startedTerm, created)
        // The previous configuration may be why the watch is backing off.
        rootsWatch?.readNow()
      }),
  }
}
