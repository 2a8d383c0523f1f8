/** Pings with real ICMP. The cases are in node-probes.ts. */
import { join } from 'node:path'
import { test } from 'node:test'
import { icmpUnavailable, runIsolated } from '../../support/icmp.ts'

const options = { skip: icmpUnavailable(), timeout: 400_000 }
const run = (name: string, raw: boolean) => runIsolated(join(import.meta.dirname, 'node-probes.ts'), [name], { raw })

test('a raw socket pings by IPv4 and IPv6', options, () => run('raw', true))

test('without a socket, a probe names the remedy; then a ping socket does the same', options, () => run('ping', false))

test('a server pings nodes once it may, and removes a dead one', options, () => run('server', false))
