import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LOG_LEVEL, LOG_TAG } from './log-format.ts'
import {
  hasConsulServer,
  hasNewerServer,
  laterVersion,
  olderServer,
  recentOlderServer,
  serverCrashingOnUnknown,
  supportsIntentionEntries,
} from './older-server.ts'
import type { SerfMember } from './roster.ts'

function member(name: string, tags: Record<string, string>, status: SerfMember['status'] = 'alive'): SerfMember {
  const server = { role: 'consul', port: '8300', vsn: '2' }
  const versions = Uint8Array.of(1, 5, 2, 2, 5, 4)
  return { name, addr: '127.0.0.1', port: 8301, vsn: versions, status, tags: { ...server, ...tags } }
}

test('a server is older unless it has the current proconsul tag or runs Consul 1.16 or later', () => {
  const today = member('ours', { build: '1.8.7', [LOG_TAG]: String(LOG_LEVEL) })
  const consul = member('real', { build: '1.16.4:2b5841d3' })
  const client = member('client', { role: 'node', build: '1.8.7' })
  assert.equal(olderServer([today, consul, client]), undefined)
  assert.equal(olderServer([today, member('old', { build: '1.8.7:3e8b2a5a' })]), 'old')
  assert.equal(olderServer([member('newer', { build: '1.15.9' })]), 'newer')
})

test('a newer server is a Consul server that is not older', () => {
  const ours = member('ours', { build: '1.8.7', [LOG_TAG]: String(LOG_LEVEL) })
  assert.equal(hasNewerServer([ours, member('old', { build: '1.8.7:3e8b2a5a' })]), false)
  assert.equal(hasConsulServer([ours, member('old', { build: '1.8.7:3e8b2a5a' })]), true)
  assert.equal(hasConsulServer([ours, member('client', { role: 'node', build: '1.8.7' })]), false)
  assert.equal(hasNewerServer([ours, member('real', { build: '1.16.4:2b5841d3' })]), true)
  assert.equal(hasNewerServer([member('client', { role: 'node', build: '1.16.4' })]), false)
})

test('a later version is named by its tags', () => {
  assert.equal(laterVersion(member('real', { build: '1.18.2:abcdef01' })), 'Consul 1.18.2')
  assert.equal(laterVersion(member('real', { build: '2.0.0' })), 'Consul 2.0.0')
  assert.equal(laterVersion(member('ours', { build: '1.8.7', [LOG_TAG]: String(LOG_LEVEL + 1) })), 'a later Proconsul')
  assert.equal(laterVersion(member('ours', { build: '1.18.0', [LOG_TAG]: String(LOG_LEVEL) })), undefined)
  assert.equal(laterVersion(member('real', { build: '1.16.4:2b5841d3' })), undefined)
  assert.equal(laterVersion(member('client', { role: 'node', build: '1.20.0' })), undefined)
})

test('a Consul server up to 1.16 would crash on unknown entries', () => {
  const ours = member('ours', { build: '1.16.4', [LOG_TAG]: String(LOG_LEVEL) })
  assert.equal(serverCrashingOnUnknown([ours, member('later', { build: '2.0.0' })]), undefined)
  assert.equal(serverCrashingOnUnknown([ours, member('real', { build: '1.16.4:2b5841d3' })]), 'real')
  assert.equal(serverCrashingOnUnknown([ours, member('gone', { build: '1.16.4' }, 'left')]), undefined)
})

test('a failed server counts as older, one that left does not', () => {
  const tags = { build: '1.8.7' }
  assert.equal(olderServer([member('away', tags, 'failed')]), 'away')
  assert.equal(olderServer([member('gone', tags, 'left')]), undefined)
})

test('a server that left counts as recently older, unless there are Consul 1.16 servers', () => {
  const gone = member('gone', { build: '1.8.7' }, 'left')
  const ours = member('ours', { build: '1.16.4:', [LOG_TAG]: String(LOG_LEVEL) })
  assert.equal(recentOlderServer([ours, gone]), 'gone')
  assert.equal(recentOlderServer([ours]), undefined)
  assert.equal(recentOlderServer([ours, gone, member('real', { build: '1.16.4:2b5841d3' })]), undefined)
})

test('a datacenter supports intention entries once all its servers do', () => {
  const [one, other] = [
    member('a', { build: '1.16.4', dc: 'dc1', ft_si: '1' }),
    member('b', { build: '1.8.7', dc: 'dc1' }),
  ]
  assert.equal(supportsIntentionEntries([one], 'dc1'), true)
  assert.equal(supportsIntentionEntries([one, other], 'dc1'), false)
  assert.equal(supportsIntentionEntries([one], 'dc2'), false)
})
