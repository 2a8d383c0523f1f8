/** What DNS logs: each query at debug level, and one warning when ACLs empty answers. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LogRecord, makeLog } from '../base/logging/log.ts'
import { type Authorizer, allowAll, denyAll } from '../core/acl/authorizer.ts'
import { TYPE } from '../core/dns/message.ts'
import { DEFAULT_ZONE } from '../core/dns/zone.ts'
import { encodeMessage } from '../wire/dns/dns.ts'
import { makeDns } from './dns.ts'
import { fakeBackend, fakeCatalog } from './dns-catalog.testing.ts'
import { denialWarner } from './dns-log.ts'

const CATALOG = fakeCatalog([{ Node: 'n1', Address: '10.0.0.1', Service: { Service: 'web', Port: 80 } }])

function question(name: string, type: number = TYPE.A): Uint8Array {
  const questions = [{ name, type, class: 1 }]
  return encodeMessage({ id: 7, flags: 0, questions, answers: [], authority: [], additional: [] })
}

function start(style: 'peek' | 'call', authorizer: Authorizer = allowAll) {
  const records: LogRecord[] = []
  const log = makeLog(
    'agent',
    (record) => records.push(record),
    () => 'info',
  )
  const backend = { ...fakeBackend(CATALOG, style), log, authorize: () => authorizer }
  return { log, records, dns: makeDns(backend, { zone: DEFAULT_ZONE, reportDenial: denialWarner(log) }) }
}

test('a monitor at debug level gets each query, whether it is answered at once or later', async () => {
  for (const style of ['peek', 'call'] as const) {
    const { dns, log, records } = start(style)
    const monitored: LogRecord[] = []
    const stop = log.tap('debug', (record) => monitored.push(record))
    await dns.udp(question('Web.service.consul.', TYPE.SRV), '::1', '', 4000)
    await dns.tcp(question('example.com.', 4711), '10.0.0.9', '', 4001)
    await dns.udp(question('web.service.consul.').subarray(0, 15))
    stop()
    await dns.udp(question('web.service.consul.'))
    assert.deepEqual(
      monitored.map(({ name, message, fields }) => [name, message, ...Object.values(fields)].join(' ')),
      [
        'agent.dns request served from client Web.service.consul. SRV IN 0s [::1]:4000 udp NOERROR 1',
        'agent.dns request served from client example.com. TYPE4711 IN 0s 10.0.0.9:4001 tcp REFUSED 0',
      ],
    )
    assert.deepEqual(records, [])
  }
})

test('any number of names gives one warning for each missing permission', () => {
  const { dns, records } = start('peek', denyAll)
  for (let i = 0; i < 500; i++) for (const form of ['service', 'node']) dns.udp(question(`name-${i}.${form}.consul.`))
  assert.deepEqual(
    records.map(({ fields }) => fields.permission),
    ['service:read', 'node:read'],
  )
})

test('a missing name is no warning if the token may read everything, or is that of a gRPC call', () => {
  const reader = start('peek', { all: false, allowed: (_, access) => access.startsWith('read') })
  reader.dns.udp(question('nothing.service.consul.'))
  const denied = start('peek', denyAll)
  denied.dns.udp(question('nothing.service.consul.'), '', 'anonymous')
  assert.deepEqual([reader.records, denied.records], [[], []])
})

test('the warning is unsure if the anonymous token may read the service, but not all nodes', () => {
  const { dns, records } = start('peek', { all: false, allowed: (resource) => resource === 'service' })
  dns.udp(question('nothing.service.consul.'))
  assert.match(records[0]!.message, /^ACLs may have emptied/)
  assert.equal(records[0]!.fields.permission, 'node:read')
})
