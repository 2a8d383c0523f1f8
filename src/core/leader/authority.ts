/**
 * What the leader writes so that the mesh has a root certificate, in the rows of Consul's own provider. Keys, ids and
 * times are given: all servers store the same. Source: Consul's agent/consul/leader_connect_ca.go.
 */
import type { WallMs } from '../../base/units.ts'
import type { Command } from '../../model/command.ts'
import type { CaConfiguration, CaRequest, CaRoot } from '../../model/connect-ca.ts'
import { isZeroTime, msOf, timeOf, ZERO_TIME } from '../../model/time.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { expectedIndex, rootsAndConfig } from '../store/mesh/connect-ca.ts'
import { authoritySettings } from './authority-settings.ts'

/** Consul's. */
const DEFAULTS = { LeafCertTTL: '72h', IntermediateCertTTL: '8760h', RootCertTTL: '87600h' }

export function caCommand(request: Partial<CaRequest> & Pick<CaRequest, 'Op'>): Command {
  return { type: 'ConnectCA', body: { Index: 0, Roots: null, Config: null, ProviderState: null, ...request } }
}

/** What a new cluster is told of its authority. @param settings as the agent's configuration has them */
export function firstConfiguration(
  Provider: string,
  settings: Readonly<Record<string, unknown>>,
  ClusterID: string,
): CaConfiguration {
  return {
    ClusterID,
    Provider,
    Config: { ...DEFAULTS, ...settings },
    State: null,
    ForceWithoutCrossSigning: false,
    CreateIndex: 0,
    ModifyIndex: 0,
  }
}

/**
 * What a provider keeps beside its configuration. Consul's own keeps nothing there, but what the tests of clients have it
 * keep (`test_state`).
 */
export function stateOf(wanted: CaConfiguration, before: CaConfiguration): CaConfiguration['State'] {
  const given = wanted.Provider === 'consul' ? wanted.Config?.test_state : undefined
  if (typeof given === 'object' && given !== null) {
    return Object.fromEntries(Object.entries(given).filter(([, value]) => typeof value === 'string'))
  }
  const kept = wanted.Provider === before.Provider ? before.State : null
  return Object.keys(kept ?? {}).length === 0 ? null : kept
}

/** What a certificate says of itself. */
export interface RootFacts {
  certificate: string
  id: string
  serial: string
  keyId: string
  notBefore: WallMs
  notAfter: WallMs
  keyType: string
  keyBits: number
}

/** A root as the state holds it, which signs its leaves itself. @param provider its name in configurations */
export function rootOf(facts: RootFacts, provider: string, clusterId: string): CaRoot {
  return {
    ID: facts.id,
    Name: `${provider[0]!.toUpperCase()}${provider.slice(1)} CA Primary Cert`,
    // The field is a uint64 in Consul, too.
    SerialNumber: BigInt.asUintN(64, BigInt(facts.serial)),
    SigningKeyID: facts.keyId,
    ExternalTrustDomain: clusterId,
    NotBefore: timeOf(facts.notBefore),
    NotAfter: timeOf(facts.notAfter),
    RootCert: facts.certificate,
    IntermediateCerts: null,
    SigningCert: '',
    SigningKey: '',
    Active: true,
    RotatedOutAt: ZERO_TIME,
    PrivateKeyType: facts.keyType,
    PrivateKeyBits: facts.keyBits,
    CreateIndex: 0,
    ModifyIndex: 0,
  }
}

/**
 * Makes a root the active one. The one that was active before stays trusted. Refused by the state if another was written
 * meanwhile. @param configuration a new one, if it changes with the root
 */
export function withRoot(txn: ReadTxn, root: CaRoot, now: WallMs, configuration?: CaConfiguration): Command {
  const { roots, config } = rootsAndConfig(txn)
  const former = roots
    .filter(({ ID }) => ID !== root.ID)
    .map((each) => (each.Active ? { ...each, Active: false, RotatedOutAt: timeOf(now) } : each))
  const next = configuration ?? config
  return caCommand({
    Op: 'set-roots-config',
    Index: txn.counter('connect-ca-roots'),
    Roots: [...former, root],
    Config:
      next === undefined ? null : { ...next, ClusterID: root.ExternalTrustDomain, ModifyIndex: expectedIndex(txn) },
  })
}

/**
 * Forgets roots that nobody needs any more: what they have signed has ended twice over. Refused by the state if another was
 * written meanwhile. Undefined where there are none.
 */
export function withoutOldRoots(txn: ReadTxn, now: WallMs): Command | undefined {
  const { roots, config } = rootsAndConfig(txn)
  if (config === undefined) return undefined
  const { leafMs } = authoritySettings(config)
  const isOld = ({ Active, RotatedOutAt }: CaRoot) =>
    !Active && !isZeroTime(RotatedOutAt) && now - msOf(RotatedOutAt) > 2 * leafMs
  const kept = roots.filter((root) => !isOld(root))
  if (kept.length === roots.length) return undefined
  return caCommand({ Op: 'set-roots', Index: txn.counter('connect-ca-roots'), Roots: kept })
}
