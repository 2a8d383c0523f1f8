/**
 * The authority of the primary datacenter: its root is made once, and replaced when the configuration asks for another. Leaves
 * that the former root has signed are believed until they end, and those of the new one also by whoever knows only the former.
 * Source: Consul's agent/consul/leader_connect_ca.go (primaryInitialize, UpdateConfiguration).
 */
import { isDeepStrictEqual } from 'node:util'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { rootOf, withRoot } from '../../core/leader/authority.ts'
import type { Store } from '../../core/store/store.ts'
import type { CaConfiguration, CaRoot } from '../../model/connect-ca.ts'
import { ConsulError } from '../../model/errors.ts'
import type { MakeProvider, Provider } from './provider.ts'
import type { AuthorityRows } from './rows.ts'
import { isSignerDue, type SignerParts, withSigner } from './signers.ts'

export interface PrimaryParts extends SignerParts {
  store: Pick<Store, 'read'>
  rows: AuthorityRows
  makeProvider: MakeProvider
  /** @throws when this server does not lead any more */
  stillLeads(): void
  log: Log
}

/** @param first the configuration of a cluster that has none */
export async function beginPrimary(parts: PrimaryParts, first: () => CaConfiguration): Promise<Provider> {
  const { rows, makeProvider, log } = parts
  const former = rows.configuration()
  const configuration = former ?? first()
  const provider = await makeProvider(configuration)
  try {
    if (former === undefined) await rows.write({ Op: 'set-config', Config: configuration })
    await keepSigner(parts, provider, configuration)
  } catch (error) {
    provider.stop?.()
    throw error
  }
  log.info('initialized primary datacenter CA with provider', { provider: configuration.Provider })
  return provider
}

/** Creates the first root, adopts one that was rotated in the provider, and renews the intermediate when it is due. */
export async function keepSigner(
  parts: PrimaryParts,
  provider: Provider,
  configuration: CaConfiguration,
): Promise<void> {
  const { rows, log } = parts
  const active = rows.active()
  if (active === undefined) return activate(parts, provider, await rootFrom(provider, configuration))
  const isDue = provider.makeSigning !== undefined && (await isSignerDue(parts, provider, active))
  // A root that has vanished from the provider is replaced only once a new intermediate is needed.
  const current = isDue ? await provider.root() : await provider.externalRoot?.()
  if (current !== undefined && current.id !== active.ID) {
    const root = rootOf(current, configuration.Provider, configuration.ClusterID)
    const IntermediateCerts = await crossSignedIfPossible(provider, root, active, log)
    await activate(parts, provider, { ...root, IntermediateCerts })
    log.info('CA rotated to the new root found in the provider', { provider: configuration.Provider, id: root.ID })
  } else if (isDue) {
    await activate(parts, provider, active)
  }
}

/** @returns the provider that signs from now on. @throws ConsulError, and then the previous configuration stays */
export async function reconfigurePrimary(
  parts: PrimaryParts,
  before: Provider | undefined,
  wanted: CaConfiguration,
): Promise<Provider> {
  const { rows, makeProvider, stillLeads, log } = parts
  const next = await makeProvider(wanted)
  try {
    const root = await rootFrom(next, wanted)
    const active = rows.active()
    stillLeads()
    if (active?.ID !== root.ID) {
      await rotate(parts, before, next, root, wanted)
      return next
    }
    // The root stays, but its intermediate may have moved: to another mount, or to another provider.
    const isOtherProvider = rows.configuration()?.Provider !== wanted.Provider
    if (isOtherProvider && !next.makeSigning) await activate(parts, next, root, wanted)
    else if (next.makeSigning && (await isSignerDue(parts, next, active))) await activate(parts, next, active, wanted)
    else await rows.write({ Op: 'set-config', Config: wanted })
    log.info('CA provider config updated')
    return next
  } catch (error) {
    next.stop?.()
    throw error
  }
}

async function rotate(
  parts: PrimaryParts,
  before: Provider | undefined,
  next: Provider,
  root: CaRoot,
  wanted: CaConfiguration,
): Promise<void> {
  const { rows, log } = parts
  const active = rows.active()
  try {
    const IntermediateCerts = active === undefined ? [] : await crossSigned(before, root, active, wanted, log)
    await activate(parts, next, { ...root, IntermediateCerts }, wanted)
  } catch (error) {
    await next.forget(rows.configuration()).catch((why) => log.warn(CLEANUP_FAILED, { error: messageOf(why) }))
    throw error
  }
  log.info('CA rotated to new root under provider', { provider: wanted.Provider })
  // What it keeps is of no use any more, and does no harm.
  await before?.forget(wanted).catch((error) => log.warn(CLEANUP_FAILED, { error: messageOf(error) }))
}

const CLEANUP_FAILED = 'failed to clean up CA provider'

async function rootFrom(provider: Provider, { Provider: name, ClusterID }: CaConfiguration): Promise<CaRoot> {
  return rootOf(await provider.root(), name, ClusterID)
}

/** Commits the root as the active one, with a new intermediate if the provider uses one. */
async function activate(parts: PrimaryParts, provider: Provider, root: CaRoot, wanted?: CaConfiguration) {
  const { host, store, rows, stillLeads } = parts
  stillLeads()
  const signed = provider.makeSigning ? await withSigner(parts, root, await provider.makeSigning()) : root
  stillLeads()
  await rows.propose(store.read((txn) => withRoot(txn, signed, host.date(), wanted)))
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
  const way = 'ForceWithoutCrossSigning does it all the same, and interrupts services until they have new certificates.'
  throw new ConsulError('refused', `The current CA Provider does not support cross-signing. ${way}`)
}

/** A rotation inside the provider has already happened, so it is adopted even if the previous root can no longer sign. */
async function crossSignedIfPossible(provider: Provider, root: CaRoot, active: CaRoot, log: Log): Promise<string[]> {
  try {
    return provider.crossSign ? [await provider.crossSign(root.RootCert, active.RootCert)] : []
  } catch (error) {
    const message = 'Could not cross-sign the new root: services reject new certificates until they have the new roots'
    log.warn(message, { error: messageOf(error) })
    return []
  }
}

/** What asks for nothing new changes nothing. */
export function isSameConfiguration(one: CaConfiguration, other: CaConfiguration): boolean {
  return one.Provider === other.Provider && isDeepStrictEqual(one.Config ?? {}, other.Config ?? {})
}
