/** Demos get different ports, also before any agent has bound one, and none that is in use. */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { test } from 'node:test'
import { pickPorts } from '../../../../test/support/ports.ts'
import { LOOPBACK, openPortPicker } from './ports.ts'

test('only the first demo gets a preferred port, and only a free one', async (t) => {
  const [free, taken] = (await pickPorts(2)) as [number, number]
  const socket = createSocket('udp4').bind(taken, LOOPBACK)
  await once(socket, 'listening')
  const [first, second] = [await openPortPicker(true), await openPortPicker(true)]
  t.after(() => {
    for (const each of [socket, first, second]) each.close()
  })
  assert.equal(await first.pick(free), free)
  const others = [await first.pick(taken), await first.pick(), await second.pick(free), await second.pick()]
  assert.equal(new Set([free, taken, ...others]).size, 6)
})
