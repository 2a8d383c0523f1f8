/**
 * The CA of the primary datacenter. Its root is created once, and rotated when the configuration requires another. Leaf
 * certificates of the old root stay trusted until they expire, and cross-signing makes those of the new root valid for
 * peers that know only the old one. Source: Consul's agent/consul/leader_connect_ca.go (primaryInitialize,
 * UpdateConfiguration).
 *
 * A promoted secondary has an intermediate, but not the root's key. It goes on signing with that until the operator
 * forces a rotation, since a root of its own would cut it off from every datacenter that does not follow it yet.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { rootOf, setRootCommand } from '../../../core/leader/ca.ts'
import type { Store } from '../../../core/store/store.ts'
import type { CertificateInfo } from '../../../host/x509/mesh.ts'
import { ConsulError, refused } from '../../../model/errors.ts'
import type { CaConfiguration, CaRoot } from '../../../model/mesh/connect-ca.ts'
import { type IntermediateDeps, isIntermediateDue, withIntermediate } from './intermediate.ts'
import { type MakeProvider, NO_ROOT_KEY, type Provider, withState } from './provider.ts'
import type { CaState } from './state.ts'

/** A promoted secondary creates a root this long before its intermediate expires. The leader checks hourly. */
const EXPIRY_MARGIN_MS: Millis = 2 * 3_600_000

export interface PrimaryDeps extends IntermediateDeps {
  store: Pick<Store, 'read'>
  rows: CaState
  makeProvider: MakeProvider
  /** @throws if this server is no longer the leader */
  assertLeader(): void
  /** Rejects if the caller who requested the change may no longer make it. */
  permit?(): Promise<void>
  log: Log
}

/** @param initialConfiguration used if the cluster has no CA configuration yet */
export async function initializePrimary(
  deps: PrimaryDeps,
  initialConfiguration: () => CaConfiguration,
): Promise<Provider> {
  const { rows, makeProvider, log } = deps
  const stored = rows.configuration()
  const configuration = stored ?? initialConfiguration()
  const provider = await makeProvider(configuration)
  try {
    if (stored === undefined) await rows.write({ Op: 'set-config', Config: configuration })
    await maintainSigningCert(deps, provider, configuration)
  } catch (error) {
    provider.stop?.()
    throw error
  }
  log.info('initialized primary datacenter CA with provider', { provider: configuration.Provider })
  return provider
}

/**
 * Creates the first root, adopts one that was rotated in the provider, replaces one whose key is lost, and renews the
 * intermediate when it is due.
 */
export async function maintainSigningCert(
  deps: PrimaryDeps,
  provider: Provider,
  configuration: CaConfiguration,
): Promise<void> {
  const { host, rows, log } = deps
  const active = rows.active()
  if (active === undefined) return activate(deps, provider, await rootFrom(deps, provider, configuration))
  const isDue = provider.generateIntermediate !== undefined && (await isIntermediateDue(deps, provider, active))
  // A root that has vanished from the provider is replaced only once a new intermediate is needed.
  const current = isDue ? await provider.root() : await (provider.externalRoot ?? provider.storedIssuer)?.()
  if (current === undefined) return
  if (await isIntermediateOf(deps, active, current)) {
    if (host.date() > current.notAfter - EXPIRY_MARGIN_MS) return requireOwnRoot(deps, provider, configuration)
    return log.warn(NO_ROOT_KEY, { intermediate_expires: new Date(current.notAfter).toISOString() })
  }
  const root = rootOf(current, configuration.Provider, configuration.ClusterID)
  if (root.ID !== active.ID) {
    const IntermediateCerts = await crossSignedIfPossible(provider, root, active, log)
    await activate(deps, provider, { ...root, IntermediateCerts })
    log.info('CA rotated to the new root found in the provider', { provider: configuration.Provider, id: root.ID })
  } else if (isDue) {
    await activate(deps, provider, active)
  } else if (hasUnusedIntermediate(provider, active, root)) {
    await activate(deps, provider, root)
  }
}

/** Rotates to the provider's own root without cross-signing, unless that is the active one already. */
export async function requireOwnRoot(
  deps: PrimaryDeps,
  provider: Provider,
  configuration: CaConfiguration,
): Promise<void> {
  const root = await rootFrom(deps, provider, configuration)
  if (root.ID === deps.rows.active()?.ID) return
  await activate(deps, provider, root)
  deps.log.warn('CA rotated to a new root without cross-signing', { provider: configuration.Provider, id: root.ID })
}

async function isIntermediateOf({ signer }: PrimaryDeps, root: CaRoot, { id }: CertificateInfo): Promise<boolean> {
  if (id === root.ID) return false
  const intermediates = await Promise.all((root.IntermediateCerts ?? []).map((pem) => signer.run('factsOf', pem)))
  return intermediates.some((each) => each.id === id)
}

/**
 * Whether the root signs leaf certificates itself, while its row still names an intermediate, whose expiry would stop
 * that.
 */
function hasUnusedIntermediate(provider: Provider, active: CaRoot, root: CaRoot): boolean {
  const hasIntermediates = (active.IntermediateCerts ?? []).length > 0
  return !provider.generateIntermediate && hasIntermediates && active.SigningKeyID !== root.SigningKeyID
}

/** @returns the new provider. @throws ConsulError, leaving the previous configuration in effect */
export async function reconfigurePrimary(
  deps: PrimaryDeps,
  before: Provider | undefined,
  configuration: CaConfiguration,
): Promise<Provider> {
  const { rows, makeProvider, assertLeader, log } = deps
  const next = await makeProvider(configuration)
  try {
    const root = await rootFrom(deps, next, configuration)
    await deps.permit?.()
    const requested = withState(configuration, next)
    const active = rows.active()
    assertLeader()
    if (active?.ID !== root.ID) {
      await rotate(deps, before, next, root, requested)
      return next
    }
    // The root is unchanged, but its intermediate may have moved to another mount or provider.
    const isOtherProvider = rows.configuration()?.Provider !== requested.Provider
    if ((isOtherProvider && !next.generateIntermediate) || hasUnusedIntermediate(next, active, root))
      await activate(deps, next, root, requested)
    else if (next.generateIntermediate && (await isIntermediateDue(deps, next, active)))
      await activate(deps, next, active, requested)
    else await rows.write({ Op: 'set-config', Config: requested })
    log.info('CA provider config updated')
    return next
  } catch (error) {
    next.stop?.()
    throw error
  }
}

async function rotate(
  deps: PrimaryDeps,
  before: Provider | undefined,
  next: Provider,
  root: CaRoot,
  requested: CaConfiguration,
): Promise<void> {
  const { rows, log } = deps
  const active = rows.active()
  try {
    const IntermediateCerts = active === undefined ? [] : await crossSigned(before, root, active, requested, log)
    await activate(deps, next, { ...root, IntermediateCerts }, requested)
  } catch (error) {
    await next.cleanup(rows.configuration()).catch((reason) => log.warn(CLEANUP_FAILED, { error: messageOf(reason) }))
    throw error
  }
  log.info('CA rotated to new root under provider', { provider: requested.Provider })
  // The old provider's leftovers are harmless, so a failed cleanup is only logged.
  await before?.cleanup(requested).catch((error) => log.warn(CLEANUP_FAILED, { error: messageOf(error) }))
}

const CLEANUP_FAILED = 'failed to clean up CA provider'

async function rootFrom(deps: PrimaryDeps, provider: Provider, configuration: CaConfiguration): Promise<CaRoot> {
  const [root, active] = [await provider.root(), deps.rows.active()]
  if (active !== undefined && (await isIntermediateOf(deps, active, root))) {
    throw refused("The provider's CA is an intermediate of the active root: configure a root CA, or another provider")
  }
  return rootOf(root, configuration.Provider, configuration.ClusterID)
}

/** Commits the root as the active one, with a new intermediate if the provider uses one. */
async function activate(deps: PrimaryDeps, provider: Provider, root: CaRoot, requested?: CaConfiguration) {
  const { host, store, rows, assertLeader } = deps
  assertLeader()
  const signed = provider.generateIntermediate
    ? await withIntermediate(deps, root, await provider.generateIntermediate())
    : root
  await deps.permit?.()
  assertLeader()
  await rows.propose(store.read((txn) => setRootCommand(txn, signed, host.date(), requested)))
}

async function crossSigned(
  before: Provider | undefined,
  root: CaRoot,
  active: CaRoot,
  { ForceWithoutCrossSigning }: CaConfiguration,
  log: Log,
): Promise<string[]> {
  if (ForceWithoutCrossSigning) {
    log.warn('ForceWithoutCrossSigning set, CA reconfiguration skipping cross-signing')
    return []
  }
  if (before?.externalRoot && (await before.externalRoot())?.id === root.ID) {
    return crossSignedIfPossible(before, root, active, log)
  }
  if (before?.crossSign !== undefined) return [await before.crossSign(root.RootCert, active.RootCert)]
  const advice =
    'Set ForceWithoutCrossSigning to rotate anyway; this disrupts services until they have new certificates.'
  throw new ConsulError('refused', `The current CA Provider does not support cross-signing. ${advice}`)
}

/**
 * Best-effort cross-signing: a rotation inside the provider has already happened, so the new root is adopted even if
 * the previous one can no longer sign.
 */
async function crossSignedIfPossible(provider: Provider, root: CaRoot, active: CaRoot, log: Log): Promise<string[]> {
  try {
    return provider.crossSign ? [await provider.crossSign(root.RootCert, active.RootCert)] : []
  } catch (error) {
    const message = 'Could not cross-sign the new root: services reject new certificates until they have the new roots'
    log.warn(message, { error: messageOf(error) })
    return []
  }
}

/** Whether an update leaves the provider and its configuration unchanged. */
export function isSameConfiguration(one: CaConfiguration, other: CaConfiguration): boolean {
  return one.Provider === other.Provider && isDeepStrictEqual(one.Config ?? {}, other.Config ?? {})
}
