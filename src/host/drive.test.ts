import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { Core, Tick } from '../base/core.ts'
import { drive } from './drive.ts'

type Input = { kind: 'received'; what: string } | Tick

/** A core that requests one tick at 100, and records its inputs with their times. */
function setup() {
  let now = 0
  let waking: { at: number; run: () => void } | undefined
  let soon: (() => void)[] = []
  const inputs: string[] = []
  let ticked = false
  const core: Core<Input, string> = {
    step(at, input) {
      inputs.push(input.kind === 'tick' ? `tick at ${at}` : `${input.what} at ${at}`)
      ticked ||= input.kind === 'tick'
    },
    take: () => [],
    wakeAt: () => (ticked ? null : 100),
  }
  const host = {
    now: () => now,
    wake(at: number, run: () => void) {
      waking = { at, run }
      return () => {
        waking = undefined
      }
    },
    soon: (run: () => void) => void soon.push(run),
  }
  const driven = drive<Input, string>(core, host, () => {})
  const turn = () => {
    const due = soon
    soon = []
    for (const run of due) run()
  }
  turn()
  return {
    inputs,
    driven,
    turn,
    /** Runs the timer phase of the event loop. */
    timers(at: number) {
      now = at
      const due = waking
      waking = undefined
      due?.run()
    },
    armed: () => waking?.at,
  }
}

suite('a driven core', () => {
  test('is woken at the requested time', () => {
    const { inputs, timers, armed } = setup()
    assert.equal(armed(), 100)
    timers(101)
    assert.deepEqual(inputs, ['tick at 101'])
    assert.equal(armed(), undefined)
  })

  test('receives input that arrived during a stall before its late tick', () => {
    const { inputs, driven, timers, turn } = setup()
    timers(900)
    assert.deepEqual(inputs, [])
    // Sockets are read between the timer phase and the end of the tick.
    driven.send({ kind: 'received', what: 'a reply' })
    turn()
    assert.deepEqual(inputs, ['a reply at 900', 'tick at 900'])
  })

  test('receives nothing after it is stopped, not even a late tick', () => {
    const { inputs, driven, timers, turn } = setup()
    timers(900)
    driven.stop()
    turn()
    driven.send({ kind: 'received', what: 'too late' })
    assert.deepEqual(inputs, [])
  })
})
