/** Catalog rows share equal values, and are otherwise stored as given. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import { sampleCheck, sampleService } from '../testing/samples.ts'
import { RowInterner } from './intern.ts'

test('instances and their checks share equal tags and metadata', () => {
  const interner = new RowInterner()
  const [one, other] = ['n1', 'n2'].map((node) => interner.service(sampleService(node, 'web')).Service)
  assert.equal(one!.Tags, other!.Tags)
  assert.equal(one!.Meta, other!.Meta)
  assert.equal(interner.check(sampleCheck('n1', 'alive', { ServiceTags: ['a', 'b'] })).ServiceTags, one!.Tags)
})

test('similar tags and metadata stay distinct', () => {
  const interner = new RowInterner()
  const tags = [null, [], [''], ['a,b'], ['a', 'b'], ['b', 'a'], ['\udc80'], ['\udc81'], ['x'.repeat(2_000)]]
  const metas: NodeService['Meta'][] = [null, {}, { 0: '' }, { a: '1', b: '2' }, { b: '2', a: '1' }]
  for (const Tags of tags) {
    for (const Meta of metas) {
      const row = { Node: 'n1', Service: { ...sampleService('n1', 'web').Service, Tags, Meta } }
      assert.equal(JSON.stringify(interner.service(row)), JSON.stringify(row))
    }
  }
})
