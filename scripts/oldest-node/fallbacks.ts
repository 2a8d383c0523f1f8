/**
 * The functions of ES2024 that Node.js 20 lacks. esbuild substitutes each export for the global expression of the same
 * name, so the bundles change no globals of a program that imports them. The tsconfig.json here allows nothing
 * else that Node.js 20 lacks.
 */
type KeyOf<T, K> = (item: T, index: number) => K

function groupIntoMap<T, K>(items: Iterable<T>, keyOf: KeyOf<T, K>): Map<K, T[]> {
  const groups = new Map<K, T[]>()
  let index = 0
  for (const item of items) {
    const key = keyOf(item, index++)
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [item])
    else group.push(item)
  }
  return groups
}

function groupIntoObject<T>(items: Iterable<T>, keyOf: KeyOf<T, PropertyKey>): Partial<Record<PropertyKey, T[]>> {
  const groups = groupIntoMap(items, (item, index) => {
    const key = keyOf(item, index)
    return typeof key === 'symbol' ? key : String(key)
  })
  return Object.setPrototypeOf(Object.fromEntries(groups), null)
}

function withResolvers<T>(): PromiseWithResolvers<T> {
  let resolve!: PromiseWithResolvers<T>['resolve']
  let reject!: PromiseWithResolvers<T>['reject']
  const promise = new Promise<T>((onValue, onError) => {
    resolve = onValue
    reject = onError
  })
  return { promise, resolve, reject }
}

export { groupIntoMap as 'Map.groupBy', groupIntoObject as 'Object.groupBy', withResolvers as 'Promise.withResolvers' }
