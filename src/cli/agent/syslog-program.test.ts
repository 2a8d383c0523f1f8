/** Tests with the real `logger`. A wrapper script redirects it from the system's `/dev/log` to a socket of the test. */
import assert from 'node:assert/strict'
import { chmodSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { openLogger } from './syslog-program.ts'

const LOGGER = '/usr/bin/logger'
const skip = !existsSync(LOGGER) && `${LOGGER} is not installed`
/** Priority of local3.notice: local0 is facility 16, and each facility has eight severities. */
const LOCAL3_NOTICE = (16 + 3) * 8 + 5

suite('syslog through logger', { skip }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-syslog-'))
  const socket = join(folder, 'log')
  const path = process.env.PATH
  let server: Server
  let received = ''
  let onReceived = (): void => {}

  before(async () => {
    server = createServer((conn) => {
      conn.on('error', () => {})
      conn.on('data', (bytes) => {
        received += bytes
        onReceived()
      })
    })
    await new Promise<void>((done) => server.listen(socket, done))
    const wrapper = join(folder, 'logger')
    writeFileSync(wrapper, `#!/bin/sh\nexec ${LOGGER} -u '${socket}' "$@"\n`)
    chmodSync(wrapper, 0o755)
  })
  after(() => {
    process.env.PATH = path
    server.close()
    rmSync(folder, { recursive: true })
  })

  /** Waits for the given number of messages and returns them, including priority and tag. */
  async function written(lines: number): Promise<string[]> {
    const found = () => [...received.matchAll(/<\d+>[^<]*/g)].map(([each]) => each.replaceAll('\0', '').trimEnd())
    while (found().length < lines) {
      await new Promise<void>((resolve) => {
        onReceived = resolve
      })
    }
    return found()
  }

  test('sends each line with the configured facility and tag', async () => {
    process.env.PATH = `${folder}${delimiter}${path}`
    const errors: string[] = []
    const log = openLogger('LOCAL3', 'consul[7]', (why) => errors.push(why))
    log.write('[INFO]  agent: first — é')
    log.write('[WARN]  agent: second')
    const lines = await written(2)
    log.close()
    assert.equal(lines.length, 2)
    for (const [i, text] of ['[INFO]  agent: first — é', '[WARN]  agent: second'].entries()) {
      assert.match(lines[i]!, new RegExp(`^<${LOCAL3_NOTICE}>.*\\bconsul\\[7\\]: `))
      assert.ok(lines[i]!.endsWith(text), lines[i]!)
    }
    assert.deepEqual(errors, [])
  })

  test('reports a missing logger program', async () => {
    process.env.PATH = join(folder, 'nowhere')
    const why = await new Promise<string>((resolve) => openLogger('LOCAL0', 'consul', resolve).write('lost'))
    assert.match(why, /ENOENT/)
  })
})
