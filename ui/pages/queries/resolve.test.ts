/** Which upstreams lose a prepared query. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { losesQuery } from './resolve.ts'

const Template = { Type: 'name_prefix_match' } as const
const named = { ID: 'id1', Name: 'geo-x' }
const template = { ID: 'id2', Name: 'geo-', Template }
const ALL = [named, template, { ID: 'id3', Name: 'geo-eu-', Template }]
const UPSTREAMS = ['id1', 'id2', 'Geo-X', 'geo-db', 'geo-web', 'geo-eu-db', 'db']

test('a deletion affects the ID, the name, and the names that only this template serves', () => {
  assert.deepEqual(UPSTREAMS.filter(losesQuery(ALL, named)), ['id1', 'Geo-X'])
  assert.deepEqual(UPSTREAMS.filter(losesQuery(ALL, template)), ['geo-db', 'geo-web'])
})

test('a rename affects neither the ID nor a name that still matches', () => {
  assert.deepEqual(UPSTREAMS.filter(losesQuery(ALL, named, 'other')), ['Geo-X'])
  assert.deepEqual(UPSTREAMS.filter(losesQuery(ALL, template, 'geo-d')), ['geo-web'])
})
