/** Mesh traffic over a peering in which Consul 1.16.4 runs the other cluster, the servers or the client agents. */
import { suite } from 'node:test'
import { NO_ENVOY } from '../../support/envoy.ts'
import { missing } from '../../support/secured.ts'
import { type PeeredKinds, peeredMeshTests } from './peering.suite.ts'

const CONSUL = { serverKind: '1.16.4', clientKind: '1.16.4' } as const

const CASES: Record<string, PeeredKinds> = {
  'Consul exports to Proconsul': { east: CONSUL, west: {} },
  'Proconsul exports to Consul': { east: {}, west: CONSUL },
  "Proconsul's client agents with Consul's servers": { east: { serverKind: '1.16.4' }, west: { serverKind: '1.16.4' } },
  "Consul's client agents with Proconsul's servers": { east: { clientKind: '1.16.4' }, west: { clientKind: '1.16.4' } },
}

for (const [title, kinds] of Object.entries(CASES))
  suite(title, { skip: missing('1.16.4') || NO_ENVOY, timeout: 900_000 }, () => peeredMeshTests(kinds))
