/** The files of the record of use stay few, and hold every row, through restarts and failed writes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeLog } from '../../../base/logging/log.ts'
import { drain } from '../../../base/slices.ts'
import { add, aRow, NOW } from '../../../core/use/record.testing.ts'
import { UseRecord } from '../../../core/use/record.ts'
import { Scheduler } from '../../../host/scheduler.ts'
import { UseFiles } from './files.ts'

test('saves keep a bounded number of files, from which a restart reads every row', async () => {
  const stored = new Map<string, Uint8Array>()
  let isFull = false
  const disk = {
    readFile: async (name: string) => stored.get(name),
    async writeFile(name: string, bytes: Uint8Array) {
      if (isFull) throw new Error('no space')
      stored.set(name, bytes)
    },
    removeFile: async (name: string) => void stored.delete(name),
    listFiles: async () => [...stored.keys()].map((name) => name.split('/')[1]!),
  }
  const host = { scheduler: new Scheduler({ now: () => 0, soon: setImmediate }), date: () => NOW }
  const log = makeLog(
    '',
    () => assert.fail('nothing is damaged'),
    () => 'warn',
  )
  async function start(reportedMeanwhile: string) {
    const record = new UseRecord(() => '')
    const files = new UseFiles({ host, disk, log, record, merge: async (page) => drain(record.merge(page, false)) })
    add(record, aRow({ name: reportedMeanwhile }))
    await files.load(new AbortController().signal)
    return { record, files }
  }

  for (let run = 0; run < 3; run++) {
    const { record, files } = await start(`early-${run}`)
    for (let n = 0; n < 50; n++) {
      add(record, aRow({ name: `${run}-${n}` }))
      isFull = n % 10 === 0
      await (isFull ? assert.rejects(files.save(), /no space/) : files.save())
      assert.ok(stored.size <= 34, `${stored.size} files`)
      if (run === 2 && n === 1) break
    }
  }
  assert.equal([...(await start('early-0')).record.rows()].length, 3 + 50 + 50 + 2)
})
