/** A leader copies from its primary datacenter only while most servers of its own datacenter name that one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TaggedMember } from '../../../core/gossip/feature-support.ts'
import type { Caller } from '../../../model/rpc.ts'
import { primaryCaller } from './primary-caller.ts'

const server = (primary?: string, status: TaggedMember['status'] = 'alive'): TaggedMember => ({
  name: `of-${primary}`,
  status,
  tags: primary === undefined ? {} : { proconsul_primary: primary },
})

function read(others: TaggedMember[], Datacenter = 'dc1', duringCall = () => {}) {
  const call = async () => duringCall()
  return primaryCaller({
    config: { datacenter: 'dc2', primaryDatacenter: 'dc1' },
    caller: { call } as unknown as Caller,
    servers: () => [server('dc1'), ...others],
  }).call('ConnectCA.Roots', { Datacenter })
}

test('a leader that is outvoted or tied does not call its primary', async () => {
  const message = /^primary_datacenter is "dc1" on this server, but of-dc2 has "dc2"/
  await assert.rejects(read([server('dc2'), server('dc2')], 'dc1', assert.fail), { message })
  await assert.rejects(read([server('dc2'), server('dc1', 'failed')], 'dc1', assert.fail), { message })
})

test('a reply is dropped if the other servers have changed their primary meanwhile', async () => {
  const others: TaggedMember[] = []
  await assert.rejects(
    read(others, 'dc1', () => void others.push(server('dc3'))),
    /of-dc3 has "dc3"/,
  )
})

test('a minority, failed servers and older versions do not stop replication, and local calls always pass', async () => {
  await assert.doesNotReject(read([server('dc1'), server('dc2')]))
  await assert.doesNotReject(read([server('dc2', 'failed'), server('dc2', 'left')]))
  await assert.doesNotReject(read([server(), server()]))
  await assert.doesNotReject(read([server('dc2'), server('dc2')], 'dc2'))
})
