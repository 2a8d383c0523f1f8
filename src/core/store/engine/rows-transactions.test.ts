/** Tests that writes are atomic, report their changes, and do not affect snapshots. */
import assert from 'node:assert/strict'
import { suite } from 'node:test'
import { seededRandom } from '../../../base/random.ts'
import type { DirEntry } from '../../../model/kv/kv.ts'
import { sampleEntry, sampleService } from '../testing/samples.ts'
import { keysOf, putEntries, SESSION, withRows } from './rows.testing.ts'
import type { Change, ReadTxn, WriteTxn } from './rows.ts'
import { setTableIndex } from './table-indexes.ts'
import { sessionPrefix } from './tables.ts'

suite('write transactions', () => {
  withRows('a repeated table index is one change, unless it was deleted or rolled back in between', (rows) => {
    const changes: Change[] = []
    const set = (txn: WriteTxn) => setTableIndex(txn, 'kvs', 2)
    assert.throws(() => rows.write((txn) => assert.fail(String(set(txn)))))
    rows.write((txn) => {
      set(txn)
      set(txn)
      assert.equal(changes.length, 1)
      for (const remove of [() => txn.delete('index', 'kvs'), () => txn.deleteUnder('index', 'k')]) {
        remove()
        set(txn)
        assert.equal(txn.tableIndex('kvs'), 2)
      }
    }, changes)
  })

  withRows('a write that throws is rolled back', (rows) => {
    rows.write((txn) => {
      txn.put('kvs', sampleEntry('a', { Flags: 1n, Session: SESSION }))
      txn.put('kvs', sampleEntry('b'))
      setTableIndex(txn, 'kvs', 2)
    })
    const changes: Change[] = []
    const fail = () =>
      rows.write((txn) => {
        txn.put('kvs', sampleEntry('a', { Flags: 2n }))
        txn.put('kvs', sampleEntry('a', { Flags: 3n }))
        txn.delete('kvs', 'b')
        txn.put('kvs', sampleEntry('c'))
        txn.put('services', sampleService('n', 'web'))
        setTableIndex(txn, 'kvs', 3)
        assert.equal(txn.get('kvs', 'b'), undefined)
        throw new Error('no')
      }, changes)
    assert.throws(fail, /^Error: no$/)
    putEntries(rows, 'd')
    assert.deepEqual(changes, [])
    rows.read((txn) => {
      assert.deepEqual(keysOf(txn.prefix('kvs', '')), ['a', 'b', 'd'])
      assert.equal(txn.get('kvs', 'a')!.Flags, 1n)
      assert.equal(txn.tableIndex('kvs'), 2)
      assert.deepEqual(keysOf(txn.by('kvs-by-session', '')), ['a'])
      assert.deepEqual([...txn.by('services-by-name', '')], [])
    })
  })

  withRows('a write reports its changes in order', (rows) => {
    putEntries(rows, 'a', 'b')
    const changes: Change[] = []
    rows.write((txn) => {
      txn.put('kvs', sampleEntry('a', { Flags: 1n }))
      txn.delete('kvs', 'b')
      txn.delete('kvs', 'absent')
      txn.put('kvs', sampleEntry('c'))
      setTableIndex(txn, 'kvs', 4)
    }, changes)
    assert.deepEqual(changes, [
      { table: 'kvs', key: 'a', before: sampleEntry('a'), after: sampleEntry('a', { Flags: 1n }) },
      { table: 'kvs', key: 'b', before: sampleEntry('b'), after: undefined },
      { table: 'kvs', key: 'c', before: undefined, after: sampleEntry('c') },
      { table: 'index', key: 'kvs', before: undefined, after: { Key: 'kvs', Value: 4 } },
    ])
  })

  withRows('a write sees its own changes and can delete rows while iterating', (rows) => {
    rows.write((txn) => {
      for (let i = 0; i < 500; i++) txn.put('kvs', sampleEntry(`k${String(i).padStart(3, '0')}`, { Session: SESSION }))
    })
    rows.write((txn) => {
      let seen = 0
      for (const entry of txn.prefix('kvs', 'k')) {
        seen++
        txn.delete('kvs', entry.Key)
        if (entry.Key === 'k100') txn.put('kvs', sampleEntry('k100x', { Session: SESSION }))
      }
      assert.equal(seen, 501)
      assert.deepEqual([...txn.by('kvs-by-session', '')], [])
      assert.equal(txn.get('kvs', 'k499'), undefined)
    })
    rows.write((txn) => {
      for (let i = 0; i < 300; i++) txn.put('kvs', sampleEntry(`s${i}`, { Session: SESSION }))
      let freed = 0
      for (const entry of txn.by('kvs-by-session', sessionPrefix(SESSION))) {
        freed++
        txn.put('kvs', { ...entry, Session: '' })
      }
      assert.equal(freed, 300)
    })
    assert.equal(rows.read((txn) => keysOf(txn.prefix('kvs', ''))).length, 300)
  })

  withRows('an iterable can be reused and exited early', (rows) => {
    putEntries(rows, 'a', 'b', 'c')
    rows.read((txn) => {
      const range = txn.prefix('kvs', '')
      for (const entry of range) {
        assert.equal(entry.Key, 'a')
        break
      }
      assert.deepEqual(keysOf(range), ['a', 'b', 'c'])
      assert.deepEqual(keysOf(range), ['a', 'b', 'c'])
    })
  })

  withRows('a snapshot is isolated from later writes', (rows) => {
    rows.write((txn) => {
      for (let i = 0; i < 300; i++) txn.put('kvs', sampleEntry(`k${i}`, { Value: Uint8Array.of(1), Session: SESSION }))
      setTableIndex(txn, 'kvs', 1)
    })
    const snapshot = rows.snapshot()
    const walk = snapshot.prefix('kvs', 'k')[Symbol.iterator]()
    walk.next()
    rows.write((txn) => {
      for (let i = 0; i < 300; i += 2) txn.put('kvs', sampleEntry(`k${i}`, { Value: Uint8Array.of(2) }))
      for (let i = 1; i < 300; i += 2) txn.delete('kvs', `k${i}`)
      for (let i = 0; i < 300; i++) txn.put('kvs', sampleEntry(`new${i}`))
      setTableIndex(txn, 'kvs', 2)
    })
    let rest = 0
    for (let step = walk.next(); !step.done; step = walk.next()) {
      rest++
      assert.deepEqual(step.value.Value, Uint8Array.of(1))
    }
    assert.equal(rest, 299)
    assert.equal(snapshot.tableIndex('kvs'), 1)
    assert.equal(snapshot.get('kvs', 'new1'), undefined)
    assert.deepEqual(snapshot.get('kvs', 'k1')!.Value, Uint8Array.of(1))
    assert.equal([...snapshot.by('kvs-by-session', sessionPrefix(SESSION))].length, 300)
    const second = rows.snapshot()
    snapshot.release()
    rows.write((txn) => txn.put('kvs', sampleEntry('k0', { Value: Uint8Array.of(3) })))
    assert.deepEqual(second.get('kvs', 'k0')!.Value, Uint8Array.of(2))
    second.release()
    assert.deepEqual(
      rows.read((txn) => txn.get('kvs', 'k0')!.Value),
      Uint8Array.of(3),
    )
  })

  withRows('a replacement is atomic', (rows) => {
    rows.write((txn) => {
      txn.put('kvs', sampleEntry('old', { Session: SESSION }))
      setTableIndex(txn, 'kvs', 5)
    })
    rows.replace().txn.put('kvs', sampleEntry('never'))
    const replacement = rows.replace()
    replacement.txn.put('kvs', sampleEntry('new'))
    putEntries(rows, 'meanwhile')
    replacement.txn.put('services', sampleService('n', 'web'))
    setTableIndex(replacement.txn, 'kvs', 9)
    assert.equal(replacement.txn.tableIndex('kvs'), 9)
    assert.deepEqual(
      rows.read((txn) => keysOf(txn.prefix('kvs', ''))),
      ['meanwhile', 'old'],
    )
    const snapshot = rows.snapshot()
    replacement.commit()
    rows.read((txn) => {
      assert.deepEqual(keysOf(txn.prefix('kvs', '')), ['new'])
      assert.deepEqual([...txn.by('kvs-by-session', '')], [])
      assert.equal([...txn.by('services-by-name', '')].length, 1)
      assert.equal(txn.tableIndex('kvs'), 9)
    })
    assert.deepEqual(keysOf(snapshot.prefix('kvs', '')), ['meanwhile', 'old'])
    snapshot.release()
    putEntries(rows, 'newer')
    assert.deepEqual(
      rows.read((txn) => keysOf(txn.prefix('kvs', ''))),
      ['new', 'newer'],
    )
  })

  withRows('matches a model over 100,000 random operations', (rows) => {
    const random = seededRandom(11)
    const model = new Map<string, DirEntry>()
    const sessions = ['', '', '', SESSION, 'aaaaaaaa-2222-3333-4444-555555555555']
    const order = (a: DirEntry, b: DirEntry) => (a.Key < b.Key ? -1 : 1)
    const check = (txn: ReadTxn, prefix: string) => {
      const expected = [...model.values()].filter((entry) => entry.Key.startsWith(prefix)).sort(order)
      assert.deepEqual([...txn.prefix('kvs', prefix)], expected)
      const session = sessions[3 + random.int(2)]!
      const held = [...model.values()].filter((entry) => entry.Session === session).sort(order)
      assert.deepEqual([...txn.by('kvs-by-session', sessionPrefix(session))], held)
    }
    const operate = (txn: WriteTxn) => {
      const key = `${random.int(20)}/${random.int(150)}`
      if (random.int(3) === 0) {
        model.delete(key)
        txn.delete('kvs', key)
      } else {
        const entry = sampleEntry(key, {
          Value: random.bytes(random.int(random.int(20) === 0 ? 2000 : 40)),
          ModifyIndex: random.int(1e6),
          Session: sessions[random.int(sessions.length)]!,
        })
        model.set(key, entry)
        txn.put('kvs', entry)
      }
    }
    for (let done = 0; done < 100_000;) {
      const size = 1 + random.int(400)
      rows.write((txn) => {
        for (let i = 0; i < size; i++) operate(txn)
      })
      done += size
      if (random.int(20) === 0) rows.read((txn) => check(txn, `${random.int(20)}`))
    }
    rows.read((txn) => check(txn, ''))
  })

  withRows('deleteUnder removes rows with their index entries and reports each', (rows) => {
    rows.write((txn) => {
      for (let i = 0; i < 400; i++) txn.put('kvs', sampleEntry(`a/${i}`, { Session: i % 2 === 0 ? SESSION : '' }))
      for (const key of ['a', 'a.', 'a0', 'b', '\u{10ffff}', '']) txn.put('kvs', sampleEntry(key))
    })
    const snapshot = rows.snapshot()
    const before = rows.read((txn) => [...txn.prefix('kvs', 'a/')])
    const changes: Change[] = []
    rows.write((txn) => txn.deleteUnder('kvs', 'a/'), changes)
    assert.deepEqual(
      changes.map(({ before: row, after }) => [row, after]),
      before.map((row) => [row, undefined]),
    )
    const left = rows.read((txn) => {
      assert.deepEqual([...txn.by('kvs-by-session', '')], [])
      assert.equal(txn.get('kvs', 'a/7'), undefined)
      return keysOf(txn.prefix('kvs', ''))
    })
    assert.deepEqual(left, ['', 'a', 'a.', 'a0', 'b', '\u{10ffff}'])
    assert.deepEqual([...snapshot.prefix('kvs', 'a/')], before)
    snapshot.release()
    assert.throws(() =>
      rows.write((txn) => {
        txn.deleteUnder('kvs', 'a')
        throw new Error('undone')
      }),
    )
    putEntries(rows, 'a/1')
    rows.write((txn) => txn.deleteUnder('kvs', 'nothing'))
    assert.deepEqual(
      rows.read((txn) => keysOf(txn.prefix('kvs', ''))),
      ['', 'a', 'a.', 'a/1', 'a0', 'b', '\u{10ffff}'],
    )
    rows.write((txn) => txn.deleteUnder('kvs', ''))
    assert.deepEqual(
      rows.read((txn) => keysOf(txn.prefix('kvs', ''))),
      [],
    )
  })
})
