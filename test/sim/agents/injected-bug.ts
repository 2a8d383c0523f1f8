/** Makes applying a command throw, as a bug would. A test's agents share it, since they run in the test's process. */
import type { TestContext } from 'node:test'
import { TABLES } from '../../../src/core/store/engine/tables.ts'

/** Storing a key with this prefix throws while `isActive` holds. */
export const POISON = 'poison'

export function injectBug(t: TestContext, isActive: () => boolean = () => true): void {
  const { key } = TABLES.kvs
  TABLES.kvs.key = (row) => {
    if (row.Key.startsWith(POISON) && isActive()) throw new TypeError('injected bug')
    return key(row)
  }
  t.after(() => {
    TABLES.kvs.key = key
  })
}
