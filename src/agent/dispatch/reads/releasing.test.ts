import assert from 'node:assert/strict'
import { test } from 'node:test'
import { releasing } from './releasing.ts'

function setUp() {
  const state = { releases: 0, timer: undefined as (() => void) | undefined }
  const wake = (_: number, run: () => void) => {
    state.timer = run
    return () => {
      state.timer = undefined
    }
  }
  async function* chunks() {
    yield* [1, 2]
  }
  return { state, stream: releasing({ now: () => 0, wake }, chunks(), () => void state.releases++) }
}

test('a stream that is abandoned halfway releases its resource once, and leaves no timer', async () => {
  const { state, stream } = setUp()
  await stream.next()
  assert.deepEqual(state, { releases: 0, timer: undefined })
  await stream.return(undefined)
  assert.equal(state.releases, 1)
})

test('a stream that is never started releases its resource and cannot be read afterwards', async () => {
  const { state, stream } = setUp()
  state.timer!()
  await assert.rejects(stream.next(), /not read in time/)
  assert.equal(state.releases, 1)
})
