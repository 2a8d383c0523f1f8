/** The journal keeps events across restarts within its limits, and marks whatever it loses. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../../base/random.ts'
import { FLAP_CHANGES, UNWRITTEN_BYTES_MAX } from '../../../core/history/timeline.ts'
import { endOf, eventId, type StoredEvent } from '../../../model/catalog/history.ts'
import { nameTag } from '../../../wire/history-segment.ts'
import { DAY_MS, health, instance, journalRig } from './journal.testing.ts'

type Rig = ReturnType<typeof journalRig>

/** A hundred of them fill a segment. */
const LARGE = { Output: 'x'.repeat(1000) }
const gapsOf = (events: StoredEvent[]) => events.filter(({ Type }) => Type === 'gap').map(({ Cause }) => Cause)

async function filled(count: number, rig = journalRig()): Promise<Rig> {
  await rig.start()
  for (let n = 0; n < count; n++) rig.add({ ...instance(`s${n}`), ...LARGE })
  await rig.advance(3000)
  return rig
}

test('a restart that replays the log adds no duplicate, and records again what a crash has lost', async () => {
  const rig = await filled(250)
  rig.add({ ...instance('名\t#1\n', '\udc80'), Services: ['a'], WithNode: true }, instance('second'))
  const before = await rig.all()
  await rig.start()
  assert.equal((await rig.all()).length, 250)
  for (let index = 1; index <= 251; index++)
    rig.journal.record(
      index,
      before.filter(({ Index }) => Index === index),
    )
  await rig.journal.stop()
  await rig.start(251)
  assert.deepEqual(await rig.all(), before)
})

test('a start from a later snapshot is a gap, unless the catalog is the same', async () => {
  const rig = await filled(1)
  await rig.start(50, 50)
  assert.deepEqual(gapsOf(await rig.all()), [])
  await rig.journal.stop()
  rig.mark = 'another'
  await rig.start(90, 90)
  const query = { tag: nameTag('service', 'absent'), select: function* () {} as never }
  assert.deepEqual((await rig.scan(query)).events.map(eventId), ['90'], 'whatever is selected')
  assert.deepEqual((await rig.scan({ since: rig.host.date() + 1 })).events, [])
})

test('a history that is ahead of a replaced log does not swallow the new events', async () => {
  const rig = await filled(5)
  rig.index = 0
  await rig.start()
  rig.add(instance('new'))
  assert.deepEqual(
    (await rig.all()).map(({ ServiceName }) => ServiceName),
    ['new'],
  )
})

test('pages in both directions list each event once, and a name is found without reading the other files', async () => {
  const rig = await filled(1000)
  const all = (await rig.all()).map(eventId)
  const [forwards, backwards]: string[][] = [[], []]
  for (
    let page = await rig.scan({ after: endOf(0), limit: 70 });
    ;
    page = await rig.scan({ after: page.after, limit: 70 })
  ) {
    forwards!.push(...page.events.map(eventId))
    if (!page.more) break
  }
  for (let page = await rig.scan({ limit: 70 }); ; page = await rig.scan({ before: page.before, limit: 70 })) {
    backwards!.unshift(...page.events.map(eventId))
    if (!page.more) break
  }
  assert.deepEqual([forwards, backwards, all.length], [all, all, 1000])
  rig.counts.reads = 0
  const { events } = await rig.scan({ tag: nameTag('service', 'S123'), before: endOf(800) })
  assert.deepEqual([events.map(({ ServiceName }) => ServiceName), rig.counts.reads], [['s123'], 1])
  assert.deepEqual([(await rig.scan({ onlyGaps: true })).events, rig.counts.reads], [[], 1])
})

test('a damaged, torn or missing file is a gap, whether it is found at the start or by a read', async () => {
  const random = seededRandom(1)
  for (let round = 0; round < 12; round++) {
    const rig = await filled(300)
    const name = `history/${(await rig.files.listFiles('history'))[round % 2]}`
    const bytes = (await rig.files.readFile(name))!
    const at = random.int(round < 6 ? 300 : bytes.length)
    if (round % 3 === 0) await rig.files.removeFile(name)
    else await rig.files.writeFile(name, round % 3 === 1 ? bytes.subarray(0, at) : bytes.with(at, bytes[at]! ^ 4))
    if (round % 4 < 2) await rig.start()
    const events = await rig.all()
    assert.equal(gapsOf(events).length, 1)
    assert.ok(events.length > 190 && events.length < 220, `${events.length}`)
  }
})

test('the size and the age are bounded, and an idle journal writes nothing', async () => {
  const rig = await filled(2500, journalRig({ maxBytes: 1 << 20 }))
  const size = async () => {
    const names = await rig.files.listFiles('history')
    const all = await Promise.all(names.map((name) => rig.files.readFile(`history/${name}`)))
    return all.reduce((sum, bytes) => sum + bytes!.length, 0)
  }
  assert.ok((await size()) <= 1 << 20 && (await size()) > 800_000, `${await size()}`)
  assert.deepEqual(gapsOf(await rig.all()), ['retention'])
  await rig.advance(6.9 * DAY_MS)
  assert.ok((await rig.all()).length > 700)
  const { writes } = rig.counts
  await rig.advance(0.2 * DAY_MS)
  assert.deepEqual([(await rig.all()).map(({ Cause }) => Cause), rig.counts.writes], [['retention'], writes])
  assert.ok((await size()) < 1000)
})

test('a check that flaps for a day evicts nothing, and its last status is listed', async () => {
  const rig = journalRig({ maxBytes: 1 << 20 })
  await rig.start()
  rig.add(instance('kept'))
  const startedAt = rig.host.date()
  const changes = DAY_MS / 5000
  for (let n = 0; n < changes; n++) {
    rig.add({ ...health('web', n % 2 === 0 ? 'critical' : 'passing'), ...LARGE, Time: startedAt + 5000 * n })
    if (n % 720 === 719) await rig.advance(3_600_000)
  }
  const events = await rig.all()
  assert.equal(events[0]!.ServiceName, 'kept')
  assert.ok(events.length < 20, `${events.length}`)
  assert.deepEqual([events.at(-1)!.Status, events.at(-1)!.Repeats], ['passing', changes - FLAP_CHANGES])
})

test('while the disk is full or hangs, events stay readable in bounded memory, and are stored afterwards', async () => {
  for (const fault of ['full', 'hung']) {
    const rig = await filled(10)
    const repair = Promise.withResolvers<void>()
    rig.beforeWrite = () => (fault === 'hung' ? repair.promise : Promise.reject(new Error('no space')))
    const Output = 'x'.repeat(100_000)
    for (let n = 0; n < 400; n++) {
      rig.add({ ...instance('web'), Output })
      if (n % 100 === 0) await rig.advance(6000)
    }
    assert.match(rig.journal.diskError, /no space|does not respond/)
    assert.ok(rig.journal.timeline!.bytes <= UNWRITTEN_BYTES_MAX + 200_000)
    const kept = (await rig.all()).map(eventId)
    rig.beforeWrite = async () => {}
    repair.resolve()
    await rig.advance(20_000)
    assert.deepEqual(rig.logged, ['failed to store the history, keeping it in memory', 'the history is stored again'])
    await rig.start()
    const events = await rig.all()
    assert.deepEqual([events.map(eventId), gapsOf(events)], [kept, ['lost']])
  }
})
