/**
 * What the instrumented permission checks call, in the processes of tests and of their agents. The first refusal of each
 * check is appended to the file in PROCONSUL_TEST_REFUSALS. The check in PROCONSUL_TEST_DISABLED permits everything.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { appendFileSync } from 'node:fs'

const { PROCONSUL_TEST_REFUSALS: record, PROCONSUL_TEST_DISABLED: disabled, PROCONSUL_TEST_FILE: test } = process.env

const recorded = new Set<string>()
/** Set while a disabled helper runs. */
const permitsAll = new AsyncLocalStorage<true>()
let refusals = 0

function note(id: string): void {
  if (record === undefined || recorded.has(id)) return
  recorded.add(id)
  try {
    appendFileSync(record, `${id}\t${test}\n`)
  } catch {
    // A test has taken the agent's access to the file, or its descriptors. The refusal then does not count.
  }
}

/** Called by a check that is about to refuse. */
export function refuses(id: string): boolean {
  if (id === disabled || permitsAll.getStore()) return false
  refusals++
  note(id)
  return true
}

export function answer(id: string, isAllowed: boolean | undefined): boolean | undefined {
  return isAllowed === false ? !refuses(id) : isAllowed
}

type Helper = (...args: unknown[]) => unknown

/** A helper has refused if a check inside it has, also in the predicates or the generator that it returns. */
export function watched(id: string, helper: Helper): Helper {
  return (...args) => {
    const before = refusals
    try {
      return watchResult(id, id === disabled ? permitsAll.run(true, helper, ...args) : helper(...args))
    } finally {
      if (refusals > before) note(id)
    }
  }
}

function watchResult(id: string, result: unknown): unknown {
  if (typeof result === 'function') return watched(id, result as Helper)
  if (isSetOfPredicates(result))
    return Object.fromEntries(Object.entries(result).map(([name, each]) => [name, each && watched(id, each)]))
  if (result instanceof Promise) {
    result.catch((error) => error?.code === 'permission-denied' && note(id))
  } else if (isGenerator(result)) {
    result.next = watched(id, result.next.bind(result) as Helper) as Generator['next']
  }
  return result
}

function isSetOfPredicates(value: unknown): value is Record<string, Helper | undefined> {
  const members = value?.constructor === Object ? Object.values(value).filter((each) => each !== undefined) : []
  return members.length > 0 && members.every((each) => typeof each === 'function')
}

function isGenerator(value: unknown): value is Generator {
  return Object.prototype.toString.call(value) === '[object Generator]'
}
