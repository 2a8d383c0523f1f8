import assert from 'node:assert/strict'
import { test } from 'node:test'
import { certificateBlocks, pemBlocks } from './pem.ts'

const block = (type: string, body: string, end = type) => `-----BEGIN ${type}-----${body}-----END ${end}-----`

test('finds whole blocks among other text', () => {
  const key = block('RSA PRIVATE KEY', '\nProc-Type: 4\n\nAA==\n')
  const text = `# note\n${block('A', 'x', 'B')}-----BEGIN C-----\n${key}\n-----BEGIN ${block('D', 'y')}-----BEGIN E-----`
  assert.deepEqual(pemBlocks(text), [
    { type: 'RSA PRIVATE KEY', body: '\nProc-Type: 4\n\nAA==\n', text: key },
    { type: 'D', body: 'y', text: block('D', 'y') },
  ])
})

test('certificates are neither empty nor have headers', () => {
  const text = ['', 'A-B: c', 'AA=='].map((body) => block('CERTIFICATE', body)).join('\n') + block('KEY', 'BB==')
  assert.deepEqual(
    certificateBlocks(text).map(({ body }) => body),
    ['AA=='],
  )
})

test('the lines of a block end in LF, whatever they ended in', () => {
  for (const end of ['\n', '\r\n', '\r', '\r\r\n'])
    assert.equal(pemBlocks(block('A', `${end}AA==${end}`))[0]!.text, block('A', '\nAA==\n'))
})
