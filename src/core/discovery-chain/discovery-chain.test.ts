/** Tests how a chain reads the untyped configuration of `proxy-defaults`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { completeEntry } from '../../model/config-entries/config-entry.ts'
import { globalProtocol } from './discovery-chain.ts'

test('the global protocol has any case in its key, and a scalar is converted to a string', () => {
  const cases: [Record<string, unknown> | null, string][] = [
    [null, ''],
    [{ other: 'http' }, ''],
    [{ PROTOCOL: 'http' }, 'http'],
    [{ Protocol: 'http', protocol: 'grpc' }, 'grpc'],
    [{ protocol: 2 }, '2'],
    [{ protocol: 2n }, '2'],
    [{ protocol: true }, '1'],
    [{ protocol: false }, '0'],
    [{ protocol: ['http'] }, ''],
  ]
  for (const [Config, expected] of cases)
    assert.equal(globalProtocol(completeEntry({ Kind: 'proxy-defaults', Name: 'global', Config })), expected)
})
