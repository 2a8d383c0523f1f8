/** A node with many instances, such as the shared node, is encoded in steps. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aCheck, aService } from '../../../../../test/support/cluster.ts'
import { drain } from '../../../../base/slices.ts'
import { summarizeNodes } from '../../../../model/catalog/summarize.ts'
import { CHUNK_CHARS, chunksOf, documentInPart, ITEMS_PER_STEP } from '../../../../wire/json/gaps.ts'
import { COMPACT } from '../../../../wire/json/json.ts'
import { nodeInfoJson, nodeSummaryJson } from './ui.ts'

const ids = Array.from({ length: 2 * ITEMS_PER_STEP }, (_, i) => `web-${i}`)
const info = {
  ID: '',
  Node: 'agentless',
  Address: '',
  TaggedAddresses: null,
  Meta: null,
  Services: ids.map((ID) => aService({ ID, Service: 'web', Tags: ['a'] })),
  Checks: ids.map((ServiceID) => aCheck({ CheckID: `service:${ServiceID}`, ServiceID, Status: 'critical' })),
}

test('a large node and its summary have the same text in chunks as at once', () => {
  const [summary] = drain(summarizeNodes([info]))
  for (const depth of [COMPACT, 0]) {
    for (const encode of [() => nodeInfoJson(info, depth), () => nodeSummaryJson(summary!, depth)]) {
      const chunks = [...chunksOf([documentInPart(encode)])]
      assert.ok(chunks.every(({ length }) => length < 4 * CHUNK_CHARS))
      assert.ok(chunks.join('') === encode())
    }
  }
})

test('a large node is summarized in slices', () => {
  assert.ok([...summarizeNodes([info])].length >= 8)
})
