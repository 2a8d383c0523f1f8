/** Skip reasons for what Linux has and macOS lacks. `npm run test:portability` finds the tests that need one. */
import { createServer } from 'node:net'
import { type } from 'node:os'
import { hasLibc } from '../../src/host/net/libc.ts'
import { isMac } from '../../src/host/process/platform/os.ts'

function canListen(host: string): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().on('error', () => resolve(false))
    server.listen(0, host, () => server.close(() => resolve(true)))
  })
}

export const NO_LOOPBACK_RANGE = !(await canListen('127.0.0.83')) && 'needs all of 127.0.0.0/8 on loopback'
export const NO_READ_WORKERS = !hasLibc() && 'read workers need Linux and Node.js 26'
/** For code that relies on the kernel of macOS there. */
export const IMITATED_MAC = isMac && type() !== 'Darwin' && 'needs a real Mac'
