import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import { idRefusalError, idRefusalOf, type WriteId } from '../../model/write-id.ts'
import { AppliedWrites, IDLE_MS } from './applied-writes.ts'
import { CANCELED_MAX, type OpenWrite, WriteSender } from './sender.ts'

const BYTES_MAX = 6_000

interface Write {
  sender: WriteSender
  open: OpenWrite
  /** The copy for which the sender waits. */
  copy?: { id: WriteId; sentAt: number } | undefined
  beganAt: number
  endedAt?: number
  applications: number
}

/** Copies arrive in any order and arbitrarily late, at a leader with a small memory that snapshots keep resetting. */
function simulate(seed: number): { repeated: number; unknown: number } {
  const random = seededRandom(seed)
  const memory = new AppliedWrites<Write>('dc1', 0, 0, BYTES_MAX)
  const senders = [...'abcdefgh'].map((name) => new WriteSender(name))
  const [waiting, acknowledged] = [[] as Write[], [] as Write[]]
  const inTransit: { write: Write; id: WriteId }[] = []
  const counts = { repeated: 0, unknown: 0 }
  let [now, index] = [0, 0]

  function send(write: Write): void {
    write.copy = { id: write.sender.idOf(write.open), sentAt: now }
    inTransit.push({ write, id: write.copy.id })
  }

  function end(write: Write): void {
    write.copy = undefined
    write.endedAt = now
    write.sender.end(write.open)
    waiting.splice(waiting.indexOf(write), 1)
  }

  function deliver({ write, id }: (typeof inTransit)[number], isAnswered: boolean): void {
    const isAwaited = isAnswered && write.copy?.id === id
    if (memory.refusalOf(id, now, index) === undefined && memory.needsFence(id))
      memory.onApplied(now, ++index, { ...id, Seq: 0, givenUp: id }, write, 0)
    const refusal = memory.refusalOf(id, now, index)
    if (refusal !== undefined) {
      if (!isAwaited) return
      if (write.sender.onRefused(write.open, idRefusalOf(idRefusalError(refusal).message)!, now)) return send(write)
      counts.unknown++
      return end(write)
    }
    if (memory.outcomeOf(id) !== undefined) {
      assert.equal(memory.outcomeOf(id), write)
      counts.repeated++
    } else {
      assert.equal(++write.applications, 1, `seed ${seed}: applied twice`)
      const isOvertaken = acknowledged.some(
        ({ sender, beganAt }) => sender === write.sender && beganAt > write.endedAt!,
      )
      assert.ok(!isOvertaken, `seed ${seed}: applied after a later write`)
      memory.onApplied(now, ++index, id, write, random.int(300))
    }
    assert.ok(memory.bytes <= BYTES_MAX)
    if (!isAwaited) return
    acknowledged.push(write)
    end(write)
  }

  for (let step = 0; step < 1_500; step++) {
    now += 1 + random.int(100)
    const [choice, write] = [random.int(100), waiting[random.int(waiting.length || 1)]]
    if (choice < 20) {
      const sender = senders[random.int(1 + random.int(senders.length))]!
      waiting.push({ sender, open: sender.begin(), beganAt: now, applications: 0 })
      send(waiting.at(-1)!)
    } else if (choice < 80 && inTransit.length > 0) {
      const isLate = random.int(8) === 0
      const at = isLate
        ? random.int(inTransit.length)
        : inTransit.findLastIndex((each) => each.write.copy?.id === each.id)
      if (at >= 0) deliver(inTransit.splice(at, 1)[0]!, random.int(4) > 0)
    } else if (choice < 95 && write !== undefined) {
      write.sender.onUnknownOutcome(write.open, write.copy!.id, write.copy!.sentAt)
      send(write)
    } else if (choice < 99 && write !== undefined) {
      write.sender.onCanceled(write.open)
      end(write)
    } else if (choice === 99) memory.reset(index, now)
  }
  return counts
}

test('no write is applied twice, or after a later one of its sender, whatever is forgotten', () => {
  const runs = Array.from({ length: 100 }, (_, seed) => simulate(seed))
  assert.ok(runs.every(({ repeated }) => repeated > 0))
  assert.ok(runs.some(({ unknown }) => unknown > 0))
})

function setUp(bytesMax?: number) {
  const memory = new AppliedWrites<string>('dc1', 0, 0, bytesMax)
  let index = 0
  function apply(sender: WriteSender, now = 0) {
    const open = sender.begin()
    const id = sender.idOf(open)
    memory.onApplied(now, ++index, id, 'outcome', 100)
    return { open, id }
  }
  return { memory, apply }
}

test('the memory holds only the outcomes for which callers may wait, and forgets idle senders', () => {
  const { memory, apply } = setUp()
  const [busy, other] = [new WriteSender('busy'), new WriteSender('other')]
  busy.end(apply(busy).open)
  const bytesOfOne = memory.bytes
  for (let n = 0; n < 1_000; n++) busy.end(apply(busy).open)
  assert.equal(memory.bytes, bytesOfOne)
  apply(other, IDLE_MS)
  assert.equal(memory.bytes, bytesOfOne)
})

test('a sender that fills the memory does not displace the others', () => {
  const { memory, apply } = setUp(100_000)
  const { id } = apply(new WriteSender('modest'))
  const greedy = new WriteSender('greedy')
  for (let n = 0; n < 10_000; n++) apply(greedy)
  assert.equal(memory.outcomeOf(id), 'outcome')
  assert.ok(memory.bytes <= 100_000)
})

test('callers that leave make other writes start over only when there are too many to list', () => {
  const sender = new WriteSender('a')
  const slow = sender.begin()
  const leave = () => {
    const write = sender.begin()
    sender.onCanceled(write)
    sender.end(write)
  }
  for (let n = 0; n < CANCELED_MAX; n++) leave()
  assert.deepEqual([sender.idOf(slow).Epoch, sender.idOf(slow).Canceled?.length], [0, CANCELED_MAX])
  leave()
  assert.deepEqual([sender.idOf(slow).Epoch, sender.idOf(slow).Canceled], [CANCELED_MAX + 1, null])
})
