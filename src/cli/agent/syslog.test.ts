import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { AF_UNIX, SOCK_DGRAM, systemLibrary, unixAddress } from '../../host/net/unix-datagram.ts'
import { openSyslog } from './syslog.ts'

const MSG_DONTWAIT = 0x40
/** local3: eight severities to a facility, and the first of the local ones is the sixteenth. */
const LOCAL3 = (16 + 3) * 8
const library = systemLibrary()

suite('the log for syslog', { skip: library === undefined && 'this Node cannot ask the system' }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-syslog-'))
  after(() => rmSync(folder, { recursive: true }))

  function listen(path: string) {
    const fd = library!.socket(AF_UNIX, SOCK_DGRAM, 0)
    const address = unixAddress(path)
    assert.equal(library!.bind(fd, address, address.length), 0)
    return {
      /** What has come; a datagram is there as soon as it is sent. */
      heard(): string[] {
        const bytes = new Uint8Array(1 << 17)
        const lines: string[] = []
        for (;;) {
          const length = Number(library!.recv(fd, bytes, BigInt(bytes.length), MSG_DONTWAIT))
          if (length < 0) return lines
          lines.push(Buffer.from(bytes.subarray(0, length)).toString())
        }
      },
      close: () => library!.close(fd),
    }
  }

  function open(path: string) {
    const told: string[] = []
    let wake = () => {}
    const log = openSyslog({
      facility: 'local3',
      failed: (why) => told.push(why),
      clock: () => new Date(2026, 0, 2, 15, 4, 5).getTime(),
      after(_, run) {
        wake = run
        return () => {
          wake = () => {}
        }
      },
      sockets: ['/nowhere/at/all', path],
    })
    return { log, told, wake: () => wake() }
  }

  test('each line has its severity, its process, and its whole length', () => {
    const path = join(folder, 'log')
    const { heard, close } = listen(path)
    const { log, told } = open(path)
    const long = 'x'.repeat(20_000)
    log.write('2026-01-02T15:04:05.000Z [INFO]  agent: first — é', 'info')
    log.write(`2026-01-02T15:04:05.000+0100 [ERROR] agent: ${long}`, 'error')
    log.write('{"@message":"[x] y"}', 'debug')
    const head = (severity: number) => `<${LOCAL3 + severity}>Jan  2 15:04:05 consul[${process.pid}]: `
    assert.deepEqual(heard(), [
      `${head(5)}agent: first — é\n`,
      `${head(3)}agent: ${long}\n`,
      `${head(6)}{"@message":"[x] y"}\n`,
    ])
    assert.deepEqual(told, [])
    log.close()
    close()
  })

  test('lines wait for a syslog that starts later, in their order, and that is told once', () => {
    const path = join(folder, 'late')
    const { log, told, wake } = open(path)
    for (const text of ['one', 'two']) log.write(text, 'info')
    wake()
    const { heard, close } = listen(path)
    log.write('three', 'info')
    assert.deepEqual(heard(), [])
    wake()
    log.write('four', 'info')
    assert.deepEqual(
      heard().map((line) => line.trim().split(' ').at(-1)),
      ['one', 'two', 'three', 'four'],
    )
    assert.equal(told.length, 1)
    assert.match(told[0]!, /nobody takes it at .*late/)
    log.close()
    close()
  })

  test('a burst that fills the queue loses nothing', () => {
    const path = join(folder, 'busy')
    const { heard, close } = listen(path)
    const { log, wake } = open(path)
    const lines = Array.from({ length: 2000 }, (_, i) => `line-${i}`)
    for (const line of lines) log.write(line, 'info')
    const got: string[] = []
    for (let more = heard(); more.length > 0; more = heard()) {
      got.push(...more.map((line) => line.trim().split(' ').at(-1)!))
      wake()
    }
    assert.deepEqual(got, lines)
    log.close()
    close()
  })

  test('a facility that there is not is refused', () => {
    const parts = { failed() {}, clock: () => 0, after: () => () => {} }
    assert.throws(() => openSyslog({ ...parts, facility: 'LOCAL9' }), /^Error: invalid syslog facility: LOCAL9$/)
  })
})
