/** A store for a reader whose listeners must not fail the commit that calls them (base/containment.ts). */
import { guarded, type OnException } from '../../base/containment.ts'
import type { Store } from './store.ts'

export type ReaderStore = Pick<Store, 'read' | 'trace' | 'snapshot' | 'watch' | 'onCommit' | 'onChange' | 'onReplace'>

export function guardedStore(store: ReaderStore, onException: OnException): ReaderStore {
  return {
    read: (query) => store.read(query),
    trace: (query) => store.trace(query),
    snapshot: () => store.snapshot(),
    watch: (watchSet, wake) => store.watch(watchSet, guarded(wake, onException)),
    onCommit: (listener) => store.onCommit(guarded(listener, onException)),
    onChange: (tables, listener) => store.onChange(tables, guarded(listener, onException)),
    onReplace: (listener) => store.onReplace(guarded(listener, onException)),
  }
}
