/** Changes of tags in the history and in notifications. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventId, publicEvent } from '../../../model/catalog/history.ts'
import { actionOf, detailsOf } from '../../../model/catalog/history-text.ts'
import type { Destination } from '../../../model/catalog/notify.ts'
import { NotifierRig } from './notifier.testing.ts'
import { scan } from './scan.ts'

const tag = (rig: NotifierRig, ...Tags: string[]) => rig.set('db', {}, { Tags })

async function toldSoon(rig: NotifierRig): Promise<string[]> {
  await rig.advance(100_000)
  return rig.told()
}

async function recorded({ history: { host, journal } }: NotifierRig) {
  return (await scan(host, journal, { limit: 100 })).events.filter(({ ServiceID }) => ServiceID === 'db')
}

async function withReplica(fields: Partial<Destination>): Promise<NotifierRig> {
  const rig = await NotifierRig.start(fields, (rig) => rig.set(''))
  tag(rig, 'replica')
  await rig.advance(100_000)
  return rig
}

test('the history has each change of a tag, behind the events that earlier releases know', async () => {
  const rig = await NotifierRig.start()
  tag(rig, 'replica', 'v16', 'rule=Host(`a`)')
  tag(rig, 'rule=Host(`a`)', 'v16', 'replica')
  rig.set('db', { db: 'critical' }, { Tags: ['primary', 'v16', 'rule=Host(`a`)'] })
  tag(rig, 'primary', 'v16', 'rule=Host(`a`)', ...'abcdefghi')
  const events = await recorded(rig)
  const lines = events.map(publicEvent).map((event) => `${actionOf(event)}: ${detailsOf(event)}`)
  assert.deepEqual(lines, [
    'registered: 10.0.0.1; tags replica, v16',
    'critical: check db',
    'tag removed: replica',
    'tag added: primary',
    'tag added: a, b, c, d, e, f, g, h, i',
  ])
  assert.match(eventId(events[1]!), /\.0$/)
})

test('a destination that has not asked hears nothing of tags', async () => {
  const rig = await withReplica({})
  tag(rig, 'primary')
  assert.deepEqual(await toldSoon(rig), ['db instance-registered'])
})

test('a change that lasts is sent, also by the next leader, and one that is undone is not', async () => {
  const rig = await withReplica({ tagChanges: true, filter: '"primary" in Tags' })
  tag(rig, 'primary')
  assert.deepEqual(await toldSoon(rig), ['db tag-added primary'])
  tag(rig)
  await rig.advance(5000)
  tag(rig, 'primary')
  assert.deepEqual(await toldSoon(rig), [])
  for (const tags of [[], ['primary'], []]) {
    tag(rig, ...tags)
    await rig.advance(20_000)
  }
  // The first of these leaders stores its cursor while the change has not lasted yet.
  await rig.elect()
  await rig.advance(3000)
  await rig.elect()
  assert.deepEqual(await toldSoon(rig), ['db tag-removed primary'])
})

test('a flapping tag is folded, and is sent once and again when it has settled', async () => {
  const rig = await withReplica({ tagChanges: true })
  for (let change = 0; change < 40; change++) {
    tag(rig, ...(change % 2 === 0 ? [] : ['replica']))
    await rig.advance(2000)
  }
  assert.deepEqual(await toldSoon(rig), [
    'db instance-registered replica',
    'db tag-removed replica',
    'db tag-added replica',
  ])
  const events = await recorded(rig)
  assert.deepEqual([events.length, events.at(-1)!.Repeats], [7, 34])
})
