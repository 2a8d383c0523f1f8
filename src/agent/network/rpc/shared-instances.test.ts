/** Retained instances share their equal parts, and keep their own values. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { peerInstance } from '../../../wire/grpc/subscribe.ts'
import { SharedInstances } from './shared-instances.ts'

function instance(service: string, address: string, Tags: string[]) {
  const { Node, Service } = peerInstance.zero()
  return { Node: { ...Node, Node: 'n', Address: address }, Service: { ...Service, Service: service, Tags }, Checks: [] }
}

test('equal nodes and values become one object', () => {
  const shared = new SharedInstances()
  const decoded = [
    instance('web', '10.0.0.1', ['a']),
    instance('db', '10.0.0.1', ['a']),
    instance('db', '10.0.0.2', ['b']),
  ]
  const expected = structuredClone(decoded)
  const [web, db, moved] = decoded.map((each) => shared.share(each))
  assert.deepEqual([web, db, moved], expected)
  assert.equal(db!.Node, web!.Node)
  assert.equal(db!.Service.Tags, web!.Service.Tags)
  assert.equal(moved!.Service.Proxy, web!.Service.Proxy)
})
