import assert from 'node:assert/strict'
import { test } from 'node:test'
import { diskError } from '../../host/disk/error.ts'
import { withListenError } from '../../host/net/listen-error.ts'
import { startRemedy } from './start-remedies.ts'

const systemError = (code: string) => Object.assign(new Error(code), { code })

test('a listen error names the flag and the key of its port, through any wrapping', async () => {
  const remedyOf = async (code: string) => {
    const failed = withListenError('tcp', { host: '::', port: 301 }, Promise.reject(systemError(code)))
    const cause = await failed.catch((error: unknown) => error)
    return startRemedy(new Error('Failed to start', { cause }), { http: 8500, serfLan: 301 }) ?? ''
  }
  assert.match(await remedyOf('EADDRINUSE'), /uses port 301.* -serf-lan-port or ports\.serf_lan$/)
  assert.match(await remedyOf('EACCES'), /CAP_NET_BIND_SERVICE/)
  assert.match(await remedyOf('EADDRNOTAVAIL'), /does not have that address/)
})

test('a data directory that cannot be used has a remedy, and an unknown failure has none', () => {
  const remedyOf = (code: string) => startRemedy(diskError('data directory', systemError(code)), {}) ?? ''
  assert.match(remedyOf('EACCES'), /chown/)
  assert.match(remedyOf('ENOENT'), /^create the directory/)
  assert.equal(remedyOf('EIO'), '')
})
