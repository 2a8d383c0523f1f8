/**
 * Log messages about servers of newer versions, before and after one writes a command that this server does not know.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Log } from '../../base/logging/log.ts'
import type { SerfMember } from '../../core/gossip/serf.ts'
import { ApplyError } from '../raft/apply.ts'
import { type LaterVersionsDeps, watchLaterVersions } from './later-versions.ts'

function member(name: string, build: string): SerfMember {
  return { name, status: 'alive', tags: { role: 'consul', port: '8300', vsn: '2', build } } as unknown as SerfMember
}

test('warns when a newer server joins, and logs advice while stalled on an unknown command', () => {
  const lines: string[] = []
  const record = (message: string, fields?: object) => void lines.push(`${message} ${JSON.stringify(fields ?? {})}`)
  const builds: (string | null)[] = []
  const timers: { at: number; run: () => void; over?: true }[] = []
  let onMember = (_event: string, _member: SerfMember) => {}
  let stalled = (_entry: ApplyError | undefined) => {}
  const stop = watchLaterVersions({
    host: {
      now: () => 0,
      wake(at: number, run: () => void) {
        const timer: (typeof timers)[number] = { at, run }
        timers.push(timer)
        return () => {
          timer.over = true
        }
      },
    },
    pools: {
      lanMembers: () => [member('same', '1.16.4:2b5841d3')],
      onMember: (_pool: string, run: typeof onMember) => {
        onMember = run
      },
      setBuildSuffix: (behind: string | null) => void builds.push(behind),
    },
    replica: {
      stalled: () => undefined,
      onStalled: (run: typeof stalled) => {
        stalled = run
      },
    },
    log: { warn: record, error: record, info: record } as unknown as Log,
  } as unknown as LaterVersionsDeps)
  assert.deepEqual(lines, [])

  onMember('join', member('later', '1.18.2:abcdef01'))
  onMember('update', member('later', '1.18.2:abcdef01'))
  assert.equal(lines.length, 1)
  assert.match(lines[0]!, /may write commands that this server does not know.*"later".*"Consul 1.18.2"/)

  stalled(
    new ApplyError({ index: 1234, term: 1 }, 'holds a command of type 44, which this version does not know', {
      isUnknown: true,
    }),
  )
  assert.match(lines[1]!, /entry 1234 of the log holds a command of type 44.*or Consul 1.18.2 in its place/)
  assert.deepEqual(builds, ['stalled'])
  timers[0]!.run()
  assert.equal(lines[2], lines[1])

  stalled(undefined)
  assert.deepEqual(builds, ['stalled', null])
  assert.deepEqual([timers.length, timers[1]!.over], [2, true])

  lines.length = 0
  for (const build of ['1.18.2:a', '1.19.0:b', '1.19.0:b'])
    onMember('join', { ...member(build, build), tags: { role: 'node', build } })
  assert.match(lines.join('\n'), /^client agents from Consul 1.19 .*"agent":"1.19.0:b".*$/)
  stop()
})
