import { test } from 'node:test'
import { stormLog } from './log-storm.testing.ts'

const SEEDS = 100

test('the log survives power losses, killed processes, failed writes, full disks and EMFILE, and detects deleted segments', async () => {
  for (let seed = 1; seed <= SEEDS; seed++) await stormLog(seed)
})
