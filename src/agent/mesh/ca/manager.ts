/**
 * The service mesh CA, which runs while this server is the leader. It manages the roots and signs certificates for
 * services and agents. In the primary datacenter it creates its own root; in a secondary one, the primary's root signs
 * its intermediate.
 */

import { isDeepStrictEqual } from 'node:util'
import { ignoreError } from '../../../base/ignore-error.ts'
import { limitReporter } from '../../../base/limits/limits.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { uuid } from '../../../base/random.ts'
import type { Millis } from '../../../base/text/units.ts'
import { type BackoffPolicy, backoffMs } from '../../../base/time/backoff.ts'
import { initialConfiguration, pruneRootsCommand, stateOf } from '../../../core/leader/ca.ts'
import { withApiNames } from '../../../core/leader/ca-settings.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { lazyModule } from '../../../host/process/descriptors.ts'
import { wakeAtDate } from '../../../host/wall-steps.ts'
import type { CertSigner } from '../../../host/x509/signer.ts'
import type { Command, Result } from '../../../model/command.ts'
import { ConsulError, refused } from '../../../model/errors.ts'
import type { CaConfiguration, CaRoot } from '../../../model/mesh/connect-ca.ts'
import { providerConfigError } from '../../../model/request-limits.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { type Watch, watchQuery } from '../../dispatch/live/watch.ts'
import type { UnusedAuthorities } from './aws-pca.ts'
import { builtInProvider } from './built-in.ts'
import {
  initializePrimary,
  isSameConfiguration,
  maintainSigningCert,
  type PrimaryDeps,
  reconfigurePrimary,
  requireOwnRoot,
} from './primary.ts'
import type { Provider } from './provider.ts'
import { adoptPrimaryRoot, reportLostRoot } from './secondary.ts'
import { makeLeafSigner, type Sign } from './signing.ts'
import { type CaState, makeCaState } from './state.ts'
import type { FilePolicy } from './vault-files.ts'
import { checkRootKeyKept, type Environment, validVaultSettings } from './vault-settings.ts'
import type { LoginCache } from './vault-token.ts'

const loadVault = lazyModule(() => import('./vault.ts'))

const BACKOFF: BackoffPolicy = { firstMs: 1_000, maxMs: 60_000 }
/** How often the leader checks whether the intermediate needs renewal, or the provider has a new root. */
const RENEWAL_INTERVAL_MS: Millis = 3_600_000

export interface CaManagerDeps {
  config: Pick<RuntimeConfig, 'datacenter' | 'primaryDatacenter' | 'connect'>
  host: Pick<Host, 'now' | 'date' | 'wake' | 'random' | 'fetch' | 'metrics' | 'wallSteps'>
  store: Pick<Store, 'read'>
  caller: Pick<Caller, 'call'>
  /** The agent's tokens. The primary datacenter signs an intermediate only for a token with `operator:write`. */
  tokens: Pick<AgentTokens, 'get'>
  signer: CertSigner
  /** For the `VAULT_*` and `AWS_*` variables. Defaults to `process.env`. */
  env?: Environment
  propose(command: Command): Promise<{ result: Result }>
  progress?: { succeeded(data: 'mesh CA'): void; failed(data: 'mesh CA', error: unknown): void }
  log: Log
}

const isEmpty = (state: CaConfiguration['State']) => Object.keys(state ?? {}).length === 0

/** Does nothing if Connect is disabled. */
export class CaManager {
  readonly sign: Sign
  readonly #deps: CaManagerDeps & { env: Environment }
  readonly #isPrimary: boolean
  readonly #rows: CaState
  readonly #logins: LoginCache = {}
  readonly #unusedAuthorities: UnusedAuthorities = new Map()
  /** Identifies the current leadership term; work started in an earlier one is abandoned. */
  #term: object | undefined
  #provider: Provider | undefined
  /** The active root of the primary datacenter. */
  #primaryRoot: CaRoot | undefined
  #cancelRetry: Cancel = () => {}
  #cancelRenewal: Cancel = () => {}
  #rootsWatch: Watch | undefined
  /** Serializes changes to the root and the configuration. */
  #queue: Promise<unknown> = Promise.resolve()

  constructor(deps: CaManagerDeps) {
    const { config, store, log, signer, host } = deps
    const { datacenter, primaryDatacenter } = config
    this.#deps = { ...deps, env: deps.env ?? process.env }
    this.#isPrimary = primaryDatacenter === datacenter
    this.#rows = makeCaState(store, deps.propose)
    this.sign = makeLeafSigner({
      reportLimit: limitReporter({ now: () => host.now(), metrics: host.metrics, log }),
      host,
      datacenter,
      signer,
      rows: this.#rows,
      provider: () => this.#provider,
      reconfigured: () => this.#queue,
    })
  }

  start(): void {
    const { config, host, caller, progress, log } = this.#deps
    if (!config.connect.enabled) return
    const startedTerm = {}
    this.#term = startedTerm
    this.#scheduleRenewal(startedTerm)
    void this.#initialize(startedTerm, 0)
    if (this.#isPrimary) return
    this.#rootsWatch = watchQuery(host, POLICIES.replication, {
      read: (blocking, signal) =>
        caller.call('ConnectCA.Roots', { ...blocking, Datacenter: config.primaryDatacenter }, { signal }),
      onReply: async ({ Roots, ActiveRootID }) => {
        const root = Roots?.find(({ ID }) => ID === ActiveRootID)
        if (root === undefined) return progress?.succeeded('mesh CA')
        try {
          await this.#serialize(() => this.#syncFromPrimary(startedTerm, root))
          progress?.succeeded('mesh CA')
        } catch (error) {
          await reportLostRoot({ ...this.#deps, rows: this.#rows }, this.#provider, Roots ?? []).catch(
            ignoreError('the provider may be what has failed, and its error is the one to report'),
          )
          throw error
        }
      },
      onError(error) {
        progress?.failed('mesh CA', error)
        log.warn('failed to get an intermediate certificate from the primary datacenter, will retry', {
          error: messageOf(error),
        })
      },
    })
  }

  /** Ends the backoff after the primary has refused to sign, for when the replication token has changed. */
  retryPrimary(): void {
    this.#rootsWatch?.readNow()
  }

  stop(): void {
    this.#term = undefined
    this.#provider?.stop?.()
    this.#provider = undefined
    this.#primaryRoot = undefined
    this.#cancelRetry()
    this.#cancelRenewal()
    this.#rootsWatch?.stop()
    this.#rootsWatch = undefined
  }

  /**
   * Signs the intermediate CSR of a secondary datacenter, and returns PEM. Serialized with rotations: a secondary asks
   * as soon as the new root is committed, before its provider is installed. After a refusal, Consul's secondaries adopt
   * the root without an intermediate, and can no longer sign.
   */
  signIntermediate(request: string): Promise<string> {
    return this.#serialize(async () => {
      // Adopt a root rotated in the provider first, or the secondary could get an intermediate from a root that is not
      // trusted yet.
      await this.#syncRoot(this.#term)
      if (this.#provider === undefined) throw new ConsulError('refused', 'CA has not finished initializing')
      return this.#provider.signIntermediate(request)
    })
  }

  /** @param permit authorizes the caller again after each wait for other changes or for the provider */
  configure(received: CaConfiguration, permit = async () => {}): Promise<void> {
    return this.#serialize(async () => {
      await permit()
      const startedTerm = this.#term
      // The request has waited for an earlier one, and leadership has moved meanwhile.
      if (startedTerm === undefined) throw new ConsulError('not-leader')
      const before = this.#rows.configuration() ?? this.#initialConfiguration()
      const { configuration: requested, ignored } = withApiNames(received, before)
      for (const [setting, api_name] of ignored)
        this.#deps.log.warn('CA setting has no effect: write it under its API name', { setting, api_name })
      // `State` is read-only, but a caller doing a read-modify-write may send it back unchanged.
      const isStateUnchanged = isEmpty(requested.State) || isDeepStrictEqual(requested.State, before.State)
      if (!isStateUnchanged) throw refused('CA Provider State is read-only', 'ca-state-read-only')
      if (isSameConfiguration(requested, before)) {
        if (!requested.ForceWithoutCrossSigning || !this.#isPrimary) return this.#syncRoot(startedTerm)
        if (this.#provider === undefined) throw new ConsulError('refused', 'CA has not finished initializing')
        return requireOwnRoot({ ...this.#primaryDeps(startedTerm), permit }, this.#provider, before)
      }
      const tooLarge = providerConfigError(requested.Config)
      if (tooLarge !== undefined) throw refused(`error configuring provider: ${tooLarge}`)
      // The cluster ID is immutable, and callers need not send it.
      const ClusterID = this.#primaryRoot?.ExternalTrustDomain ?? before.ClusterID
      const next = { ...requested, ClusterID, State: stateOf(requested, before) }
      if (this.#isPrimary) {
        if (this.#rows.active() !== undefined) checkRootKeyKept(before, next, this.#deps.env)
        return this.#install(
          startedTerm,
          await reconfigurePrimary({ ...this.#primaryDeps(startedTerm), permit }, this.#provider, next),
        )
      }
      if (this.#primaryRoot === undefined) throw new ConsulError('refused', 'CA has not finished initializing')
      const created = await this.#makeProvider(next)
      try {
        await permit()
        await this.#adoptPrimaryRoot(created, this.#primaryRoot, next)
      } catch (error) {
        created.stop?.()
        throw error
      }
      this.#install(startedTerm, created)
      // The previous configuration may be why the watch is backing off.
      this.#rootsWatch?.readNow()
    })
  }

  #serialize<T>(run: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(run)
    this.#queue = result.catch(
      ignoreError('a failed step must not stop those behind it, and its caller gets the error'),
    )
    return result
  }

  async #makeProvider(configuration: CaConfiguration): Promise<Provider> {
    const { config, host, signer, log, env, store } = this.#deps
    const { Provider: name } = configuration
    if (name !== 'consul' && name !== 'vault' && name !== 'aws-pca') {
      throw new ConsulError('refused', `could not initialize provider: unknown CA provider "${name}"`)
    }
    try {
      const common = { host, signer, env, isPrimary: this.#isPrimary, log: log.named(name) }
      if (name === 'aws-pca') {
        const { awsPcaProvider } = await import('./aws-pca.ts')
        const deps = { ...common, rows: this.#rows, datacenter: config.datacenter, unused: this.#unusedAuthorities }
        return awsPcaProvider(deps, configuration)
      }
      if (name === 'consul') return builtInProvider({ ...common, store, rows: this.#rows }, configuration)
      const { vaultProvider } = await loadVault()
      return await vaultProvider({ ...common, logins: this.#logins, filePolicy: this.#filePolicy() }, configuration)
    } catch (error) {
      throw new ConsulError('refused', `error configuring provider: ${messageOf(error)}`, { cause: error })
    }
  }

  /** An invalid configuration grants access to no file. */
  #filePolicy(): FilePolicy {
    return {
      allowedDirs: this.#deps.config.connect.vaultCredentialDirs,
      local: validVaultSettings(this.#initialConfiguration(''), this.#deps.env),
      stored: validVaultSettings(this.#rows.configuration(), this.#deps.env),
    }
  }

  /**
   * Installs the provider if the term is still current. Stops whichever provider is left unused, so that it does not
   * keep renewing its token.
   */
  #install(startedTerm: object | undefined, created: Provider): void {
    const unused = this.#term === startedTerm ? this.#provider : created
    if (this.#term === startedTerm) this.#provider = created
    created.onInstalled?.()
    if (unused !== this.#provider) unused?.stop?.()
  }

  /** The cluster ID defaults to the configured one, or else a new one. */
  #initialConfiguration(clusterId?: string): CaConfiguration {
    const { connect } = this.#deps.config
    clusterId ??= connect.clusterId || uuid(this.#deps.host.random)
    return initialConfiguration(connect.caProvider, connect.caConfig, clusterId)
  }

  #primaryDeps(startedTerm: object | undefined): PrimaryDeps {
    const { host, store, signer, log } = this.#deps
    const assertLeader = () => {
      if (this.#term !== startedTerm) throw new ConsulError('not-leader')
    }
    return {
      host,
      store,
      rows: this.#rows,
      signer,
      log,
      assertLeader,
      makeProvider: (next) => this.#makeProvider(next),
    }
  }

  #adoptPrimaryRoot(provider: Provider, root: CaRoot, next?: CaConfiguration): Promise<void> {
    const { config, host, store, signer, caller, tokens, log } = this.#deps
    const Datacenter = config.primaryDatacenter
    const signAtPrimary = (CSR: string) =>
      caller.call('ConnectCA.SignIntermediate', { Datacenter, CSR, Token: tokens.get('replication') })
    return adoptPrimaryRoot({ host, store, rows: this.#rows, signer, log, signAtPrimary }, provider, root, next)
  }

  async #initialize(term: object, failures: number): Promise<void> {
    const { log, host } = this.#deps
    try {
      await this.#serialize(() => (this.#isPrimary ? this.#startPrimary(term) : this.#resumeSecondary(term)))
    } catch (error) {
      if (this.#term !== term) return
      log.error('Failed to initialize Connect CA', { error: messageOf(error) })
      const retryAt = host.now() + backoffMs(BACKOFF, failures + 1)
      this.#cancelRetry = host.wake(retryAt, () => void this.#initialize(term, failures + 1))
    }
  }

  async #startPrimary(startedTerm: object): Promise<void> {
    const first = () => this.#initialConfiguration()
    this.#install(startedTerm, await initializePrimary(this.#primaryDeps(startedTerm), first))
  }

  /** A new leader signs with the stored intermediate, also while the primary datacenter is unreachable. */
  async #resumeSecondary(startedTerm: object): Promise<void> {
    const configuration = this.#rows.configuration()
    if (this.#provider === undefined && configuration !== undefined && this.#rows.active() !== undefined)
      this.#install(startedTerm, await this.#makeProvider(configuration))
  }

  /** @param root the primary datacenter's active root */
  async #syncFromPrimary(startedTerm: object, root: CaRoot): Promise<void> {
    if (this.#term !== startedTerm) return
    // Set first, so that a configuration with which the provider fails can be replaced.
    this.#primaryRoot = root
    if (this.#rows.configuration() === undefined)
      await this.#rows.write({ Op: 'set-config', Config: this.#initialConfiguration('') })
    const [stored, ClusterID] = [this.#rows.configuration()!, root.ExternalTrustDomain]
    const created =
      (stored.ClusterID === ClusterID && this.#provider) || (await this.#makeProvider({ ...stored, ClusterID }))
    this.#install(startedTerm, created)
    if (this.#term === startedTerm) await this.#adoptPrimaryRoot(created, root)
  }

  /** Schedules the periodic renewal of the intermediate that signs leaf certificates, if there is one. */
  #scheduleRenewal(startedTerm: object): void {
    const { host, log } = this.#deps
    const renew = () => {
      this.#cancelRenewal()
      this.#serialize(() => this.#renewIfDue(startedTerm)).catch((error: unknown) => {
        if (this.#term === startedTerm) log.error('error renewing intermediate certs', { error: messageOf(error) })
      })
      this.#scheduleRenewal(startedTerm)
    }
    // By whichever clock is first: certificates expire by the wall clock, but a step back must not delay the check.
    const timers = [
      host.wake(host.now() + RENEWAL_INTERVAL_MS, renew),
      wakeAtDate(host, host.date() + RENEWAL_INTERVAL_MS, renew),
    ]
    this.#cancelRenewal = () => {
      for (const cancel of timers) cancel()
    }
  }

  async #renewIfDue(startedTerm: object): Promise<void> {
    const { store, host, log } = this.#deps
    const configuration = this.#rows.configuration()
    if (this.#provider === undefined || configuration === undefined) return
    const pruned = store.read((txn) => pruneRootsCommand(txn, host.date()))
    if (pruned !== undefined) {
      log.info('pruning old unused root CA')
      await this.#rows.propose(pruned)
    }
    if (this.#isPrimary) await maintainSigningCert(this.#primaryDeps(startedTerm), this.#provider, configuration)
    else if (this.#primaryRoot !== undefined) await this.#adoptPrimaryRoot(this.#provider, this.#primaryRoot)
  }

  /** Adopts a root that was rotated in the provider, without waiting for the next periodic check. */
  async #syncRoot(startedTerm: object | undefined): Promise<void> {
    const configuration = this.#rows.configuration()
    if (this.#isPrimary && this.#provider?.externalRoot && configuration)
      await maintainSigningCert(this.#primaryDeps(startedTerm), this.#provider, configuration)
  }
}
