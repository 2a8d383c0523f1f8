/** Shrinks a failing sequence by removing chunks, largest first, as long as it still fails. */
export async function shrink<T>(items: readonly T[], fails: (items: readonly T[]) => Promise<boolean>): Promise<T[]> {
  let current = [...items]
  for (let size = Math.ceil(current.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let at = current.length - size; at > -size; at -= size) {
      const fewer = current.toSpliced(Math.max(at, 0), at < 0 ? size + at : size)
      if (fewer.length < current.length && (await fails(fewer))) current = fewer
    }
  }
  return current
}
