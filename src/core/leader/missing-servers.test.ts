/** Which sequences of joins, failures and leaves make a server count as missing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { afterCensus, afterFailures, initialRecord, parseRecord, recordText } from './missing-servers.ts'

/** @param script `+a` joins, `!a` fails, `-a` leaves, `.` is an hour. The record is stored and read after each step. */
function missingAfter(expect: number, initial: string, script: string): string {
  const present = new Set(initial)
  let record = initialRecord(expect)
  for (const [step, name = ''] of script.split(' ')) {
    if (step === '+') present.add(name)
    else present.delete(name)
    if (step === '!')
      record = afterFailures(record, [{ ID: name, Name: name, Address: '', RemovedAt: '' }], present.size)
    record = afterCensus(record, {
      present: present.size,
      isBack: ({ ID }) => present.has(ID),
      isSettled: step === '.',
    })
    record = parseRecord(recordText(record, expect)) ?? initialRecord(expect)
  }
  return record.Missing.map(({ Name }) => Name).join('')
}

const CASES: [title: string, expect: number, initial: string, script: string, missing: string][] = [
  ['a failure', 3, 'abc', '!c . .', 'c'],
  ['a failure in a cluster that grew from one server', 0, 'a', '+b +c !c', 'c'],
  ['a graceful leave', 3, 'abc', '-c', ''],
  ['a return', 5, 'abcde', '!d !e +e', 'd'],
  ['a new server replaces the oldest', 5, 'abcde', '!d !e +f', 'e'],
  ['a leave does not hide a later replacement', 5, 'abcde', '!e -d +f', ''],
  ['a rolling replacement', 3, 'abc', '+d !a +e !b +f !c', ''],
  ['a slow rolling replacement', 3, 'abc', '+d . . !a', ''],
  ['a failure after a rolling replacement', 3, 'abc', '+d !a !b', 'b'],
  ['a failure after a leave and its replacement', 3, 'abc', '-a +d !b', 'b'],
  ['all servers replaced at once', 3, 'abc', '+d +e +f !a !b !c', ''],
  ['a failure just after an enlargement', 3, 'abc', '+d +e !a', 'a'],
  ['two failures after an enlargement', 3, 'abc', '+d +e . !a !b', 'ab'],
  ['a rolling replacement after a reduction', 5, 'abcde', '-d -e +f !a', ''],
  ['a rolling replacement of four', 4, 'abcd', '+e !a', ''],
  ['a failure of one in four', 4, 'abcd', '!a', 'a'],
]

for (const [title, expect, initial, script, missing] of CASES)
  test(title, () => assert.equal(missingAfter(expect, initial, script), missing))

test('the list is bounded, and a cluster of the expected size stores nothing', () => {
  const failed = Array.from({ length: 40 }, (_, i) => ({ ID: `${i}`, Name: `${i}`, Address: '', RemovedAt: '' }))
  assert.deepEqual(afterFailures(initialRecord(99), failed, 59).Missing, failed.slice(-16))
  for (const present of [1, 2, 3, 4]) {
    const record = afterCensus(initialRecord(0), { present, isBack: () => false, isSettled: true })
    assert.equal(recordText(record, 0), undefined)
  }
  for (const text of [undefined, '', 'null', '{}', '[']) assert.equal(parseRecord(text), undefined)
})
