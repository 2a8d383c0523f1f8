/** Inputs that would be too slow to send through an agent, passed to the parsers directly. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseHcl } from '../../../src/base/hcl/hcl.ts'
import { parseRules } from '../../../src/core/acl/rules.ts'
import { readCsr } from '../../../src/host/x509/csr.ts'
import { findDuplicate } from '../../../src/model/catalog/meta-rules.ts'

test('a 5 MB junk CSR is rejected by its length', () => {
  const junk = `-----BEGIN CERTIFICATE REQUEST-----\n${'A'.repeat(5 << 20)}\n-----END CERTIFICATE REQUEST-----\n`
  assert.throws(() => readCsr(junk), /the CSR is longer than 131072 characters/)
})

test('HCL with millions of comments or stray slashes does not overflow the stack', () => {
  assert.equal(parseHcl(`${'#\n'.repeat(4 << 20)}a = "b"`).a, 'b')
  assert.throws(() => parseHcl('/ '.repeat(20_000)), /At 1:39999: expected '\/' for comment/)
})

test('a block with more rules than a function call can take arguments is parsed completely', () => {
  assert.equal(parseRules(`key {${'"a" { policy = "read" }'.repeat(140_000)}}`).length, 140_000)
})

test('a duplicate is found in a list that a quadratic search would not finish', () => {
  const names = Array.from({ length: 500_000 }, (_, i) => `service-${i}`)
  assert.equal(findDuplicate([...names, 'service-7']), 'service-7')
})
