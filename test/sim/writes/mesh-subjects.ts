/** Config entries, intentions, virtual IPs, peerings, and the operator's settings. */
import { AUTOPILOT_DEFAULTS } from '../../../src/model/cluster/autopilot.ts'
import { completeEntry } from '../../../src/model/config-entries/config-entry.ts'
import { NO_INTENTION } from '../../../src/model/mesh/intention.ts'
import { DELETING, NO_PEERING, NO_SECRETS } from '../../../src/model/peering/peering.ts'
import { ZERO_TIME } from '../../../src/model/time.ts'
import { aRegistration, aService } from '../../support/cluster.ts'
import { call } from './history.ts'
import type { Choices, Subject } from './subject.ts'

const defaults = (c: Choices) =>
  completeEntry({ Kind: 'service-defaults', Name: 'api', Protocol: c.pick(['tcp', 'http']) })
/** It is valid only while the protocol is HTTP. */
const splitter = () => completeEntry({ Kind: 'service-splitter', Name: 'api', Splits: [{ Weight: 100 }] })

const configEntries: Subject = {
  reads: ['service-defaults', 'service-splitter'].map((Kind) => call('ConfigEntry.Get', { Kind, Name: 'api' })),
  writes: [
    (c) => call('ConfigEntry.Apply', { Op: 'upsert', Entry: c.pick([defaults, defaults, splitter])(c) }),
    (c) => call('ConfigEntry.Delete', { Op: 'delete', Entry: c.pick([defaults, splitter])(c) }),
    (c) => {
      const [read, given] = [
        c.earlier('ConfigEntry.Get', ({ reply }) => reply?.Entry?.Kind === 'service-defaults'),
        defaults(c),
      ]
      const [method, Op] = c.pick([
        ['ConfigEntry.Apply', 'upsert-cas'],
        ['ConfigEntry.Delete', 'delete-cas'],
      ] as const)
      return call(method, (replyOf) => ({ Op, Entry: { ...given, ModifyIndex: replyOf(read).Entry!.ModifyIndex } }))
    },
  ],
}

const ACTIONS = ['allow', 'deny'] as const
const entryOfIntentions = (c: Choices) =>
  completeEntry({ Kind: 'service-intentions', Name: 'db', Sources: [{ Name: 'a', Action: c.pick(ACTIONS) }] })

const intentions: Subject = {
  reads: [call('Intention.List', {})],
  writes: [
    (c) => call('ConfigEntry.Apply', { Op: 'upsert', Entry: entryOfIntentions(c) }),
    (c) => call('ConfigEntry.Delete', { Op: 'delete', Entry: entryOfIntentions(c) }),
    ...(['upsert', 'delete'] as const).map((Op) => (c: Choices) => {
      const ends = { SourceName: c.pick(['a', 'b']), DestinationName: 'db' }
      return call('Intention.Apply', { Op, Intention: { ...NO_INTENTION, ...ends, Action: c.pick(ACTIONS) } })
    }),
  ],
}

const NATIVE = ['native-a', 'native-b']
const assign = (Service: string, ManualVIPs: string[]) =>
  call('Internal.AssignManualServiceVIPs', { Service, ManualVIPs })

const virtualIps: Subject = {
  setUp: NATIVE.map((name) => () => {
    const Service = aService({ ID: name, Service: name, Port: 80, Connect: { Native: true, SidecarService: null } })
    return call('Catalog.Register', aRegistration({ Node: 'mesh', Service }))
  }),
  reads: NATIVE.map((Name) => call('DiscoveryChain.Get', { Name }, ({ Chain }) => Chain?.ManualVirtualIPs)),
  writes: [(c) => assign(c.pick(NATIVE), c.pick([[], ['10.1.0.1'], ['10.1.0.2']]))],
}

const PEERS = ['peer-a', 'peer-b', 'peer-c', 'peer-d']
const SECRETS = [1, 2, 3].map((number) => `33333333-0000-4000-8000-00000000000${number}`)
const addPeer = (Name: string) => () =>
  call('Peering.Write', { Peering: { ...NO_PEERING, Name }, SecretsRequest: null })

/** The leader removes a deleted peering in the background, so no name is used again. */
const peerings: Subject = {
  setUp: [...[...PEERS, 'kept'].map(addPeer), () => call('Peering.Read', { Name: 'kept' }, () => '')],
  reads: [
    call('Peering.List', {}, ({ Peerings }) =>
      Peerings?.filter(({ State }) => State !== DELETING).map(({ Name, Meta }) => ({ Name, Meta })),
    ),
  ],
  writes: [
    (c) => call('Peering.Delete', { Name: c.pick(PEERS) }),
    (c) => {
      // The metadata shows the secret, which no read does.
      const [read, EstablishmentSecret] = [c.earlier('Peering.Read'), c.pick(SECRETS)]
      return call('Peering.Write', (replyOf) => ({
        Peering: { ...NO_PEERING, Name: 'kept', Meta: { secret: EstablishmentSecret.slice(-1) } },
        SecretsRequest: { ...NO_SECRETS, PeerID: replyOf(read).Peering!.ID, GenerateToken: { EstablishmentSecret } },
      }))
    },
    (c) => {
      const [read, EstablishmentSecret] = [c.earlier('Peering.Read'), c.pick(SECRETS)]
      return call('Peering.ExchangeSecret', (replyOf) => ({ PeerID: replyOf(read).Peering!.ID, EstablishmentSecret }))
    },
  ],
}

const NO_INDEXES = { CreateIndex: 0, ModifyIndex: 0 }

const federation: Subject = {
  reads: [call('FederationState.List', {}, ({ States }) => States?.filter(({ Datacenter }) => Datacenter === 'dc9'))],
  writes: [
    (c) => {
      const State = { Datacenter: 'dc9', MeshGateways: null, UpdatedAt: ZERO_TIME, PrimaryModifyIndex: c.serial() }
      return call('FederationState.Apply', { Op: c.pick(['upsert', 'delete']), State: { ...State, ...NO_INDEXES } })
    },
  ],
}

const setGate = (Enabled: boolean) =>
  call('Operator.SetFeatureGate', { Name: 'api-gateway-upstream-routing', Enabled, CAS: 0 })

const featureGates: Subject = {
  setUp: [() => setGate(true), () => setGate(false)],
  reads: [call('Internal.EnabledGates', {})],
  writes: [(c) => setGate(c.pick([true, false]))],
}

const setAutopilot = (c: Choices) => {
  const Config = { ...AUTOPILOT_DEFAULTS, ...NO_INDEXES, CleanupDeadServers: false, MaxTrailingLogs: 1000 + c.serial() }
  return call('Operator.AutopilotSetConfiguration', { Config, CAS: false })
}

const autopilot: Subject = {
  setUp: [setAutopilot],
  reads: [call('Operator.AutopilotGetConfiguration', {})],
  writes: [setAutopilot],
}

export const MESH_SUBJECTS = { configEntries, intentions, virtualIps, peerings, federation, featureGates, autopilot }
