/** Configuration keys: the history of the catalog, and its notifications. */
import { struct } from '../input/shapes.ts'
import { boolean, integer, ofType, string } from './key.ts'

const DESTINATION = struct({
  string: 'url url_file format filter stable_for secret secret_file ca ca_file',
  bool: 'tag_changes',
})
const RELOAD = { reload: 'historyRetention' } as const

export const HISTORY_KEYS = [
  boolean('proconsul.history.enabled', 'On servers: records the [history of the catalog](../guides/history.md).', {
    fallback: true,
  }),
  string('proconsul.history.retention', 'How long a server keeps events, such as `36h` or `30d`.', {
    fallback: '7d',
    ...RELOAD,
  }),
  integer('proconsul.history.max_size_mb', "The most that a server's history takes on its disk, in MiB.", {
    defaultText: '`256`, and `16` with `-dev`',
    ...RELOAD,
  }),
  ofType('map of objects', { kind: 'map', of: DESTINATION })(
    'proconsul.notify',
    'On servers: the [webhooks](history.md#destinations) to which the leader posts events, by name.',
    { reload: 'notify' },
  ),
]
