/** Printing a large tree: pages while it is unchanged, and one read otherwise. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { type ApiResponse, connect } from '../api/index.ts'
import type { Io } from './command.ts'
import { printTree, UNPAGED_KEYS_MAX } from './print-tree.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-spool-'))
after(() => rmSync(folder, { recursive: true }))

type Row = { Key: string; ModifyIndex: number }
const line = ({ Key, ModifyIndex }: Row) => `${Key}@${ModifyIndex}\n`
const tree = (): Row[] =>
  Array.from({ length: UNPAGED_KEYS_MAX + 1 }, (_, n) => ({ Key: `k${1e6 + n}`, ModifyIndex: 7 }))

/** @param change runs before the third page is read */
async function print(options: { change?: (rows: Row[]) => void; TMPDIR?: string; old?: boolean; stale?: boolean }) {
  const rows = tree()
  const requests: string[] = []
  async function transport({ url }: { url: string }): Promise<ApiResponse> {
    const query = new URL(url).searchParams
    requests.push(['count', 'page-size'].find((name) => query.has(name)) ?? 'list')
    if (requests.length === 4) options.change?.(rows)
    const rest = rows.filter(({ Key }) => Key > (query.get('after') ?? ''))
    const page = rest.slice(0, Number(query.get('page-size') ?? rest.length))
    const headers: Record<string, string | undefined> = {
      'X-Consul-Feature': options.old ? undefined : 'kv-paging',
      'X-Consul-Index': String(Math.max(...rows.map((row) => row.ModifyIndex))),
      'X-Consul-Next-After': page.length < rest.length ? page.at(-1)!.Key : undefined,
    }
    const body = Buffer.from(JSON.stringify(query.has('count') ? rows.length : page))
    return { status: 200, header: (name) => headers[name] ?? null, body }
  }
  const out: Uint8Array[] = []
  const io: Io = {
    out: assert.fail,
    err: assert.fail,
    stdin: assert.fail,
    outBytes: (bytes) => void out.push(bytes),
    env: { TMPDIR: options.TMPDIR ?? folder },
  }
  const format = (pair: Row) => Buffer.from(line(pair))
  const count = await printTree(io, connect({ transport }).kv, '', { stale: options.stale }, format)
  assert.deepEqual(readdirSync(folder), [])
  return { printed: Buffer.concat(out).toString(), count, rows, listed: requests.includes('list') }
}

suite('printTree', () => {
  test('prints the pages if they are the tree as it was counted', async () => {
    const behindCursor = (rows: Row[]) => void rows.splice(0, 2, { Key: rows[0]!.Key, ModifyIndex: 8 })
    for (const change of [undefined, behindCursor]) {
      const { printed, count, listed } = await print({ change })
      assert.ok(printed === tree().map(line).join(''))
      assert.deepEqual([count, listed], [tree().length, false])
    }
  })

  const reasons: Record<string, Parameters<typeof print>[0]> = {
    'a transaction wrote on both sides of the cursor': {
      change(rows) {
        for (const at of [0, 9000]) rows[at]!.ModifyIndex = 8
      },
    },
    'a key was deleted': { change: (rows) => rows.splice(9000, 1) },
    'a key was replaced by another': { change: (rows) => rows.splice(-1, 1, { Key: 'z', ModifyIndex: 8 }) },
    'a snapshot was restored': {
      change(rows) {
        for (const row of rows) row.ModifyIndex = 3
      },
    },
    'there is no temporary folder': { TMPDIR: join(folder, 'missing') },
    'the agent ignores paging': { old: true },
    'the reads are stale': { stale: true },
  }
  for (const [reason, options] of Object.entries(reasons)) {
    test(`prints one read if ${reason}`, async () => {
      const { printed, rows, listed } = await print(options)
      assert.ok(listed && printed === rows.map(line).join(''))
    })
  }
})
