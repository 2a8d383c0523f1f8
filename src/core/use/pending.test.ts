/** An agent's table of unreported uses under floods. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CALLER_ROWS_MAX, PENDING_ROWS_MAX, PendingUses } from './pending.ts'
import { addressOf } from './record.testing.ts'

const FLOODS: Record<string, [flood: (uses: PendingUses, n: number) => unknown, isDropped: boolean]> = {
  'made-up tokens': [(uses, n) => uses.add(n, 'http', '127.0.0.1', `made-up-${n}`, 'request', ''), true],
  keys: [(uses, n) => uses.add(n, 'http', '127.0.0.1', 'flood', 'key', `${n}/x`), false],
  services: [(uses, n) => uses.add(n, 'dns', '127.0.0.1', 'flood', 'service', `s${n}`), false],
  addresses: [(uses, n) => uses.add(n, 'dns', addressOf(n), 'flood', 'service', `s${n}`), false],
}

for (const [name, [flood, isDropped]] of Object.entries(FLOODS)) {
  test(`a flood of ${name} leaves room for another caller`, () => {
    const uses = new PendingUses(
      (secret) => secret === 'valid',
      () => {},
    )
    for (let n = 0; n < 3 * PENDING_ROWS_MAX; n++) flood(uses, n)
    uses.add(1, 'http', '127.0.0.1', 'valid', 'request', '')
    uses.add(1, 'http', '127.0.0.1', 'valid', 'key', 'a/b')
    const { rows, hasDropped } = uses.take()
    const ofValid = rows.filter(({ secret }) => secret === 'valid')
    assert.deepEqual(
      ofValid.map(({ name, address }) => `${name} ${address}`),
      [' 127.0.0.1', 'a/b 127.0.0.1'],
    )
    assert.ok(rows.length <= PENDING_ROWS_MAX)
    assert.equal(hasDropped, isDropped)
  })
}

test("a caller's further keys are merged by their first folder", () => {
  const uses = new PendingUses(
    () => true,
    () => {},
  )
  for (let n = 0; n < 2 * CALLER_ROWS_MAX; n++) uses.add(n, 'http', '127.0.0.1', 'vault', 'key', `vault/logical/${n}`)
  const { rows } = uses.take()
  assert.deepEqual(
    rows.slice(CALLER_ROWS_MAX).map(({ kind, name, lastAt }) => [kind, name, lastAt]),
    [['some-keys', 'vault/', 2 * CALLER_ROWS_MAX - 1]],
  )
})

test('uses that could not be reported do not replace later ones', () => {
  const uses = new PendingUses(
    () => true,
    () => {},
  )
  const read = (now: number, index: number) => Object.assign(uses.add(now, 'http', 'a', 's', 'key', 'k')!, { index })
  read(1, 10)
  const failed = uses.take()
  read(2, 20)
  uses.merge(failed)
  assert.deepEqual(
    uses.take().rows.map(({ firstAt, lastAt, index }) => [firstAt, lastAt, index]),
    [[1, 2, 20]],
  )
})
