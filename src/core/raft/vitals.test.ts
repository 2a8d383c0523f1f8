/** Tests how a server measures the delays of its disk and CPU, and which of them count as sustained. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SLOW_MS, Vitals } from './vitals.ts'

const NONE = { diskMs: 0, cpuMs: 0 }

/** A server with peers, whose timer is punctual unless a test stalls it. */
class Sampled {
  readonly vitals = new Vitals()
  now = 0

  constructor() {
    this.vitals.setSampling(0, true)
  }

  run(ms: number): this {
    this.now += ms
    while (this.vitals.sampleAt <= this.now) this.vitals.advance(this.vitals.sampleAt)
    return this
  }

  stall(ms: number): this {
    this.now = this.vitals.sampleAt + ms
    this.vitals.advance(this.now)
    return this
  }

  write(ms: number, times = 1): this {
    for (let n = 0; n < times; n++) {
      this.vitals.writeStarted(this.now)
      this.vitals.writeEnded(this.run(ms).now)
    }
    return this
  }

  get recent() {
    return this.vitals.recent(this.now)
  }

  get sustained() {
    return this.vitals.sustained(this.now)
  }
}

test('a slow write is reported at once, and its weight halves every five seconds', () => {
  const server = new Sampled().write(1000)
  assert.deepEqual([server.recent, server.sustained], [{ diskMs: 1000, cpuMs: 0 }, NONE])
  assert.deepEqual(server.run(5000).write(1).recent, { diskMs: 500, cpuMs: 0 })
  assert.equal(server.vitals.writingMs(server.now), 0)
})

test('only slow writes add up to a sustained delay, which ends soon however long it was', () => {
  assert.deepEqual(new Sampled().write(SLOW_MS - 1, 100).sustained, NONE)
  assert.equal(new Sampled().write(SLOW_MS, 100).sustained.diskMs, SLOW_MS)
  const server = new Sampled().write(60_000)
  assert.equal(server.sustained.diskMs, 6000)
  assert.notEqual(server.run(9900).sustained.diskMs, 0)
  assert.deepEqual(server.run(200).sustained, NONE)
})

test('a write in flight counts with its duration so far, and is sustained after three seconds', () => {
  const server = new Sampled()
  server.vitals.writeStarted(0)
  assert.deepEqual([server.run(2999).recent.diskMs, server.sustained], [2999, NONE])
  assert.equal(server.run(1).sustained.diskMs, 3000)
})

test('a pause of the process is not blamed on the disk, and is sustained only if it recurs', () => {
  const server = new Sampled()
  server.vitals.writeStarted(0)
  assert.equal(server.vitals.writingMs(60_000), 200, 'before the pause is measured')
  assert.deepEqual([server.stall(60_000).recent, server.sustained], [{ diskMs: 200, cpuMs: 1000 }, NONE])
  assert.equal(server.stall(1000).stall(1000).stall(1000).sustained.cpuMs, 1000)
})

test('a stall lasts for a whole interval, after which the samples are aligned again', () => {
  const server = new Sampled().stall(SLOW_MS - 1)
  assert.deepEqual([server.vitals.hasJustStalled, server.vitals.sampleAt], [false, 600])
  assert.equal(server.stall(SLOW_MS).run(199).vitals.hasJustStalled, true)
  assert.deepEqual([server.run(1).vitals.hasJustStalled, server.vitals.sampleAt], [false, 1200])
})

test('a single server needs no timer', () => {
  const { vitals } = new Sampled()
  vitals.setSampling(100, true)
  assert.equal(vitals.sampleAt, 200)
  vitals.setSampling(100, false)
  assert.equal(vitals.sampleAt, Number.POSITIVE_INFINITY)
})
