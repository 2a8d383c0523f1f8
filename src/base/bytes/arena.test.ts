import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { seededRandom } from '../random.ts'
import { Arena, sizeClass } from './arena.ts'

const MIB = 1 << 20
const SLAB_BYTES = 128 << 10

suite('arena', () => {
  test('a size class fits its sizes and wastes at most a fifth', () => {
    const arena = new Arena()
    for (const bytes of [0, 1, 16, 17, 511, 512, 513, 5000, 65_535, 65_536]) {
      assert.ok(sizeClass(bytes) >= 0, String(bytes))
      assert.equal(arena.offset(arena.allocate(bytes)) % 16, 0)
    }
    assert.equal(sizeClass(1), sizeClass(16))
    assert.notEqual(sizeClass(16), sizeClass(17))
    assert.equal(sizeClass(65_537), -1)
    // The distance between two consecutive slots is the real size of the class.
    for (let bytes = 16; bytes <= 65_536; bytes = Math.ceil(bytes * 1.07)) {
      const fresh = new Arena()
      const taken = fresh.offset(fresh.allocate(bytes)) - fresh.offset(fresh.allocate(bytes))
      assert.ok(-taken >= bytes && -taken <= Math.max(bytes + 15, bytes * 1.3), `${bytes} takes ${-taken}`)
    }
  })

  test('records keep their bytes under random allocation, release and compaction', () => {
    const random = seededRandom(4)
    const arena = new Arena()
    const live: { handle: number; bytes: number; mark: number }[] = []
    const check = ({ handle, bytes, mark }: { handle: number; bytes: number; mark: number }) => {
      const { u8 } = arena.page(handle)
      const at = arena.offset(handle)
      for (let i = 0; i < bytes; i++) if (u8[at + i] !== mark) assert.fail(`byte ${i} of ${bytes} was overwritten`)
    }
    for (let step = 0; step < 12_000; step++) {
      const isShrinking = step % 3000 > 1800
      if (random.int(10) === 0) arena.compact()
      if (live.length > 0 && random.int(10) < (isShrinking ? 9 : 2)) {
        const [record] = live.splice(random.int(live.length), 1)
        check(record!)
        arena.release(record!.handle)
      } else {
        const bytes = random.int(20) === 0 ? random.int(200_000) : [40, 3000, 9000][random.int(3)]! - random.int(30)
        const record = { handle: arena.allocate(bytes), bytes, mark: step & 0xff }
        arena.page(record.handle).u8.fill(record.mark, arena.offset(record.handle), arena.offset(record.handle) + bytes)
        live.push(record)
      }
    }
    for (const record of live) check(record)
  })

  test('a freed slot is reused, and a dedicated page is released', () => {
    const arena = new Arena()
    for (let i = 0; i < 100_000; i++) arena.release(arena.allocate(128))
    assert.equal(arena.bytes, SLAB_BYTES)
    const large = arena.allocate(3 * MIB)
    assert.equal(arena.bytes, SLAB_BYTES + 3 * MIB)
    arena.release(large)
    assert.equal(arena.bytes, SLAB_BYTES)
    arena.compact()
    assert.equal(arena.bytes, 0)
    assert.equal(arena.allocate(3 * MIB), large)
  })

  test('a packed slab is filled again before a new one is made', () => {
    const arena = new Arena()
    const handles = Array.from({ length: 10 * 1024 }, () => arena.allocate(128))
    const freed = handles.filter((_, n) => n % 16 > 0)
    for (const handle of freed) arena.release(handle)
    while (arena.compact());
    assert.ok(arena.bytes < 2 * SLAB_BYTES, `${arena.bytes} bytes`)
    assert.deepEqual(new Set(freed.map(() => arena.allocate(128))), new Set(freed))
    assert.deepEqual([arena.bytes, arena.usedBytes], [10 * SLAB_BYTES, 10 * SLAB_BYTES])
  })

  test('a record is replaced in place by one of its size class, or by one that nearly fills its dedicated page', () => {
    const arena = new Arena()
    const fitting = (bytes: number, sizes: number[]) => {
      const handle = arena.allocate(bytes)
      return sizes.filter((size) => arena.fits(handle, bytes, size))
    }
    assert.deepEqual(fitting(100, [96, 97, 112, 113, MIB]), [97, 112])
    assert.deepEqual(fitting(100_000, [100, 79_999, 80_000, 100_000, 100_001]), [80_000, 100_000])
    assert.deepEqual(fitting(70_000, [65_536, 65_537]), [65_537])
  })

  test('holds tens of thousands of large records', () => {
    const arena = new Arena()
    // The pages are never written, so they take address space but no memory.
    const handles = Array.from({ length: 2 ** 15 + 1 }, () => arena.allocate(2 ** 16 + 1))
    assert.equal(new Set(handles.map((handle) => arena.page(handle | 0))).size, handles.length)
    assert.equal(arena.offset(handles.at(-1)!), 0)
    assert.equal(arena.page(arena.allocate(128)).u8.length, SLAB_BYTES)
  })
})
