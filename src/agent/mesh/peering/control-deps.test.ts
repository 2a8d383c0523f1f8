/** A token may lose its permission while its request waits, for example for the deletion of a peering. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeTestCa } from '../../../../test/support/certificates.ts'
import { aRegistration, aService, makeCluster } from '../../../../test/support/cluster.ts'
import { denyAll } from '../../../core/acl/authorizer.ts'
import { sampleMeshRows } from '../../../core/store/testing/mesh-samples.ts'
import type { PeeringToken } from '../../../model/peering/peering.ts'
import { encodePeeringToken } from '../../../wire/json/peering-token.ts'
import type { ControlDeps } from './control-deps.ts'
import { establish } from './establish.ts'
import { generateToken } from './tokens.ts'

test('after its waits, a request without the permission neither writes nor contacts the peer', async () => {
  const { store, apply, call } = makeCluster()
  const rows = sampleMeshRows()
  const [Config] = rows['ca-config']
  apply({ type: 'ConnectCA', body: { Op: 'set-config', Config: { ...Config, ModifyIndex: 0 } } } as never)
  apply({ type: 'ConnectCA', body: { Op: 'set-roots', Index: 0, Roots: rows['ca-roots'] } } as never)
  const Service = aService({ Service: 'consul', Meta: { grpc_tls_port: '8503' } })
  call('Catalog.Register', aRegistration({ Node: 's1', Service }))
  const deps = {
    config: { connect: { enabled: true }, datacenter: 'dc1', nodeName: 's1', ports: { grpcTls: 8503 } },
    host: { now: () => 0 },
    store,
    authorize: () => denyAll,
    stopped: new AbortController().signal,
  } as unknown as ControlDeps
  const peer = { CA: [(await makeTestCa()).cert], ServerAddresses: ['127.0.0.1:1'], ServerName: 'east', PeerID: 'id' }
  const PeeringToken = encodePeeringToken({ ...peer, EstablishmentSecret: '', Remote: {} } as PeeringToken)
  const request = { PeerName: 'east', Partition: '', Meta: null, ServerExternalAddresses: null, PeeringToken }
  await assert.rejects(generateToken(deps, request), { code: 'permission-denied' })
  await assert.rejects(establish(deps, request), { code: 'permission-denied' })
})
