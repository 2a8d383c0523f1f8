/**
 * The CA of a secondary datacenter. It shares the primary's root, which signs its intermediate. Source: Consul's
 * agent/consul/leader_connect_ca.go (secondaryInitializeIntermediateCA, renewIntermediate).
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { setRootCommand } from '../../../core/leader/ca.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import type { CertSigner } from '../../../host/x509/signer.ts'
import type { CaConfiguration, CaRoot } from '../../../model/mesh/connect-ca.ts'
import { isIntermediateDue, withIntermediate } from './intermediate.ts'
import { type Provider, withState } from './provider.ts'
import type { CaState } from './state.ts'

export interface SecondaryDeps {
  host: Pick<Host, 'date'>
  store: Pick<Store, 'read'>
  rows: CaState
  signer: CertSigner
  /** Sends the CSR to the primary datacenter. @returns PEM */
  signAtPrimary(request: string): Promise<string>
  log: Log
}

/**
 * Adopts the primary's root, and requests a new intermediate if one is due.
 * @throws if the primary does not sign; its root is adopted even then, unless a configuration is given
 */
export async function adoptPrimaryRoot(
  deps: SecondaryDeps,
  provider: Provider,
  root: CaRoot,
  configuration?: CaConfiguration,
): Promise<void> {
  const { host, store, rows, log } = deps
  const active = rows.active()
  const stored = () => configuration && withState(configuration, provider)
  const adopt = (adopted: CaRoot) =>
    rows.propose(store.read((txn) => setRootCommand(txn, { ...adopted, Active: true }, host.date(), stored())))
  if (active?.ID === root.ID && !(await isIntermediateDue(deps, provider, active))) {
    // As in Consul, the index is not checked here, so a configuration that was read in another datacenter applies.
    const Config = stored()
    if (Config !== undefined) await rows.write({ Op: 'set-config', Config: { ...Config, ModifyIndex: 0 } })
    return
  }
  try {
    await adopt(await withIntermediate(deps, root, await provider.renew(root.RootCert, deps.signAtPrimary)))
    log.info('received new intermediate certificate from primary datacenter')
  } catch (error) {
    // An update of the configuration that fails changes nothing.
    if (active?.ID !== root.ID && configuration === undefined) await adopt(root)
    const fields = { error: messageOf(error) }
    log.warn('Primary datacenter refused to sign our intermediate CA certificate', fields)
    throw error
  }
}

/**
 * Logs an error if leaf certificates are signed under a root that the primary has lost, as by the restore of a
 * snapshot. Signing goes on, because this datacenter's own proxies still trust that root.
 */
export async function reportLostRoot(
  { rows, signer, log }: Pick<SecondaryDeps, 'rows' | 'signer' | 'log'>,
  provider: Provider | undefined,
  primaryRoots: readonly CaRoot[],
): Promise<void> {
  const signing = await provider?.signingCert()
  if (!signing) return
  const { keyId } = await signer.run('factsOf', signing)
  const own = rows.roots().find(({ SigningKeyID }) => SigningKeyID === keyId)
  if (own === undefined || primaryRoots.some(({ ID }) => ID === own.ID)) return
  log.error(
    "the primary datacenter does not trust the root of this datacenter's leaf certificates, and signs no new intermediate: mesh traffic with it fails until it does",
    { root: own.ID },
  )
}
