/**
 * The certificate authority of the mesh, which works while this server leads: root certificates, and certificates for services
 * and agents. In the primary datacenter it makes its root, in others the primary's root signs for it.
 */

import { isDeepStrictEqual } from 'node:util'
import { limitReporter } from '../../base/limits.ts'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { uuid } from '../../base/random.ts'
import type { Millis } from '../../base/units.ts'
import { firstConfiguration, stateOf, withoutOldRoots } from '../../core/leader/authority.ts'
import type { Store } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { Certifier } from '../../host/x509/certifier.ts'
import type { Command, Result } from '../../model/command.ts'
import type { CaConfiguration, CaRoot } from '../../model/connect-ca.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import type { AgentTokens } from '../acl/tokens.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { keepReading, type Reading } from '../rpc/keep-reading.ts'
import { builtInProvider } from './built-in.ts'
import { beginPrimary, isSameConfiguration, keepSigner, reconfigurePrimary } from './primary.ts'
import type { Provider } from './provider.ts'
import { authorityRows } from './rows.ts'
import { takeRoot } from './secondary.ts'
import { makeSigning, type Sign } from './signing.ts'
import { vaultProvider } from './vault.ts'
import type { FilePolicy } from './vault-files.ts'
import { type Environment, vaultSettings } from './vault-settings.ts'
import type { LoginCache } from './vault-token.ts'

/** Between tries, doubled after each. */
const PAUSE_MS: Millis = 1_000
const PAUSE_MS_MAX: Millis = 60_000
/** How often the leader checks whether the intermediate is due, or the provider has a new root. */
const RENEWAL_MS: Millis = 3_600_000

export interface AuthorityParts {
  config: Pick<RuntimeConfig, 'datacenter' | 'primaryDatacenter' | 'connect'>
  host: Pick<Host, 'now' | 'date' | 'wake' | 'random' | 'ask' | 'metrics'>
  store: Pick<Store, 'read'>
  caller: Pick<Caller, 'call'>
  /** The agent's own: the primary datacenter signs for whoever has a token that may write as an operator. */
  tokens: Pick<AgentTokens, 'get'>
  certifier: Certifier
  /** For the `VAULT_*` variables; the process's by default. */
  env?: Environment
  propose(command: Command): Promise<{ result: Result }>
  log: Log
}

export interface Authority {
  start(): void
  stop(): void
  sign: Sign
  /** For another datacenter. @returns PEM */
  signAuthority(request: string): Promise<string>
  configure(wanted: CaConfiguration): Promise<void>
}

const isEmpty = (state: CaConfiguration['State']) => Object.keys(state ?? {}).length === 0

/** Does nothing where the mesh is turned off. */
export function makeAuthority(parts: AuthorityParts): Authority {
  const { config, host, store, caller, tokens, certifier, env = process.env, log } = parts
  const { connect, datacenter, primaryDatacenter } = config
  const isPrimary = primaryDatacenter === datacenter
  const rows = authorityRows(store, parts.propose)
  const logins: LoginCache = {}
  /** Another with each term: what a former one began is given up. */
  let term: object | undefined
  let provider: Provider | undefined
  /** The primary datacenter's. */
  let primaryRoot: CaRoot | undefined
  let cancelRetry: Cancel = () => {}
  let cancelRenewal: Cancel = () => {}
  let reading: Reading | undefined
  /** Root and configuration are changed by one at a time. */
  let turn: Promise<unknown> = Promise.resolve()

  function inTurn<T>(run: () => Promise<T>): Promise<T> {
    const mine = turn.then(run)
    turn = mine.catch(() => {})
    return mine
  }

  async function makeProvider(configuration: CaConfiguration): Promise<Provider> {
    const { Provider: name } = configuration
    if (name !== 'consul' && name !== 'vault') {
      const why = name === 'aws-pca' ? 'the CA provider "aws-pca" is not built' : `unknown CA provider "${name}"`
      throw new ConsulError('refused', `could not initialize provider: ${why}`)
    }
    try {
      const common = { host, certifier, isPrimary, log: log.named(name) }
      return name === 'vault'
        ? await vaultProvider({ ...common, env, logins, filePolicy: filePolicy() }, configuration)
        : builtInProvider({ ...common, store, write: rows.write }, configuration)
    } catch (error) {
      throw new ConsulError('refused', `error configuring provider: ${messageOf(error)}`, { cause: error })
    }
  }

  function filePolicy(): FilePolicy {
    const settingsOf = (configuration: CaConfiguration | undefined) => {
      try {
        return configuration?.Provider === 'vault' ? vaultSettings(configuration, env) : undefined
      } catch {
        // An invalid configuration grants access to no file.
        return undefined
      }
    }
    const allowedDirs = connect.vaultCredentialDirs
    return { allowedDirs, local: settingsOf(first('')), stored: settingsOf(rows.configuration()) }
  }

  /** Stops whichever provider is left unused, so that it does not go on renewing its token. */
  function install(own: object | undefined, made: Provider): void {
    const unused = term === own ? provider : made
    if (term === own) provider = made
    if (unused !== provider) unused?.stop?.()
  }

  const first = (clusterId: string) => firstConfiguration(connect.caProvider, connect.caConfig, clusterId)
  const inTerm = (own: object | undefined) => ({
    ...{ host, store, rows, certifier, makeProvider, log },
    stillLeads() {
      if (term !== own) throw new ConsulError('not-leader')
    },
  })
  const secondary = {
    ...{ host, store, rows, certifier, log },
    signAtPrimary: (CSR: string) =>
      caller.call('ConnectCA.SignIntermediate', {
        ...{ Datacenter: primaryDatacenter, CSR },
        Token: tokens.get('replication'),
      }),
  }

  async function begin(own: object, pauseMs: Millis): Promise<void> {
    try {
      const made = await inTurn(() => beginPrimary(inTerm(own), () => first(connect.clusterId || uuid(host.random))))
      install(own, made)
    } catch (error) {
      if (term !== own) return
      log.error('Failed to initialize Connect CA', { error: messageOf(error) })
      cancelRetry = host.wake(host.now() + pauseMs, () => void begin(own, Math.min(2 * pauseMs, PAUSE_MS_MAX)))
    }
  }

  /** @param root the primary's */
  async function follow(own: object, root: CaRoot): Promise<void> {
    if (rows.configuration() === undefined) await rows.write({ Op: 'set-config', Config: first('') })
    const made = provider ?? (await makeProvider({ ...rows.configuration()!, ClusterID: root.ExternalTrustDomain }))
    install(own, made)
    if (term !== own) return
    primaryRoot = root
    await takeRoot(secondary, made, root)
  }

  /** What signs leaves is replaced in time, where that is not the root itself. */
  function renewLater(own: object): void {
    cancelRenewal = host.wake(host.now() + RENEWAL_MS, () => {
      inTurn(() => renewDue(own)).catch((error: unknown) => {
        if (term === own) log.error('error renewing intermediate certs', { error: messageOf(error) })
      })
      renewLater(own)
    })
  }

  async function renewDue(own: object): Promise<void> {
    const configuration = rows.configuration()
    if (provider === undefined || configuration === undefined) return
    const pruned = store.read((txn) => withoutOldRoots(txn, host.date()))
    if (pruned !== undefined) {
      log.info('pruning old unused root CA')
      await rows.propose(pruned)
    }
    if (isPrimary) await keepSigner(inTerm(own), provider, configuration)
    else if (primaryRoot !== undefined) await takeRoot(secondary, provider, primaryRoot)
  }

  /** Adopts a root that was rotated in the provider, without waiting for the next periodic check. */
  async function syncRoot(own: object | undefined): Promise<void> {
    const configuration = rows.configuration()
    if (isPrimary && provider?.externalRoot && configuration) await keepSigner(inTerm(own), provider, configuration)
  }

  return {
    start() {
      if (!connect.enabled) return
      const own = {}
      term = own
      renewLater(own)
      if (isPrimary) {
        void begin(own, PAUSE_MS)
        return
      }
      reading = keepReading({
        host,
        read: (blocking, signal) =>
          caller.call('ConnectCA.Roots', { ...blocking, Datacenter: primaryDatacenter }, { signal }),
        async tell({ Roots, ActiveRootID }) {
          const root = Roots?.find(({ ID }) => ID === ActiveRootID)
          if (root !== undefined) await inTurn(() => follow(own, root))
        },
        failed: (error) => log.warn('no certificate from the primary datacenter yet', { error: messageOf(error) }),
      })
    },

    stop() {
      term = undefined
      provider?.stop?.()
      provider = undefined
      cancelRetry()
      cancelRenewal()
      reading?.stop()
      reading = undefined
    },

    sign: makeSigning({
      reportLimit: limitReporter({ now: () => host.now(), metrics: host.metrics, log }),
      host,
      datacenter,
      certifier,
      rows,
      provider: () => provider,
      reconfigured: () => turn,
    }),

    async signAuthority(request) {
      const own = term
      // Otherwise the other datacenter could get a certificate of a root that nobody trusts yet.
      if (provider?.externalRoot) await inTurn(() => syncRoot(own))
      if (provider === undefined) throw new ConsulError('refused', 'CA has not finished initializing')
      return provider.signAuthority(request)
    },

    configure: (wanted) =>
      inTurn(async () => {
        const own = term
        const before = rows.configuration() ?? first(connect.clusterId || uuid(host.random))
        // Whoever reads it, changes something and writes it back may leave it as it was.
        const isOwn = isEmpty(wanted.State) || isDeepStrictEqual(wanted.State, before.State)
        if (!isOwn) throw new ConsulError('refused', 'CA Provider State is read-only')
        if (isSameConfiguration(wanted, before)) return syncRoot(own)
        // The cluster's id may not be changed, and is not asked of whoever writes a configuration.
        const next = { ...wanted, ClusterID: before.ClusterID, State: stateOf(wanted, before) }
        if (isPrimary) {
          install(own, await reconfigurePrimary(inTerm(own), provider, next))
          return
        }
        if (primaryRoot === undefined) throw new ConsulError('refused', 'CA has not finished initializing')
        const made = await makeProvider(next)
        try {
          await takeRoot(secondary, made, primaryRoot, next)
        } catch (error) {
          made.stop?.()
          throw error
        }
        install(own, made)
      }),
  }
}
