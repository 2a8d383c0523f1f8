import { test } from 'node:test'
import { sized } from '../../test/support/gate.ts'
import { stormLog } from './log-storm.testing.ts'

const SEEDS = sized({ full: 100, gate: 30 })

test('the log survives power losses, killed processes, failed writes, full disks and EMFILE, and detects deleted segments', async () => {
  for (let seed = 1; seed <= SEEDS; seed++) await stormLog(seed)
})
