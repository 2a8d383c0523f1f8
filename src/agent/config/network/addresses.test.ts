/** The address that an agent advertises if its configuration names none. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ETH0, load } from '../build.testing.ts'
import type { Interface } from './addresses.ts'

const bridge = (name: string): Interface => ({ ...ETH0, name, address: '172.17.0.1' })
const advertised = (...interfaces: Interface[]) => load({ args: ['-data-dir=/d'], interfaces }).config.advertiseAddr

test('running containers do not change the address', () => {
  for (const name of ['docker0', 'docker_gwbridge', 'br-3856c2194ab7', 'podman0', 'cni-podman1', 'nomad'])
    assert.equal(advertised(bridge(name), ETH0), ETH0.address, name)
})

test("a container engine's bridge is chosen if it has the only address", () => {
  assert.equal(advertised(bridge('docker0')), '172.17.0.1')
})

test("the operator's own bridge counts like any interface", () => {
  for (const name of ['br0', 'br-lan']) assert.throws(() => advertised(bridge(name), ETH0), /Multiple private IPv4/)
})
