/**
 * Records Consul 1.16.4's state after some command sequences, for test/e2e/storage/recorded-log.test.ts.
 *
 * REAL_CONSUL_1_16=... node test/interop/log/record.ts SEED...
 *
 * The recorded seeds are those that found the most differences.
 */
import { writeFileSync } from 'node:fs'
import { brotliCompressSync, constants } from 'node:zlib'
import { encodeCommand } from '../../../src/wire/raft/command.ts'
import { randomCommands, shifted } from './commands.ts'
import { startFollower } from './follower.ts'
import { RECORDED, type Recorded } from './recorded.ts'

const LENGTH = 60

const follower = await startFollower('1.16.4')
const recorded: Recorded[] = []
for (const seed of process.argv.slice(2)) {
  const steps = shifted(randomCommands(Number(seed), LENGTH), await follower.reset())
  await follower.apply(steps)
  const state = Buffer.from(await follower.state()).toString('base64')
  const log = steps.map(
    ({ index, command }) => [index, Buffer.from(encodeCommand(command)).toString('base64')] as const,
  )
  recorded.push({ log, state })
}
await follower.stop()
const text = JSON.stringify(recorded)
writeFileSync(RECORDED, brotliCompressSync(text, { params: { [constants.BROTLI_PARAM_LGWIN]: 24 } }))
