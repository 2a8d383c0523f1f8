/** A list of name-value pairs, such as metadata. */
import type { ComponentChildren } from 'preact'

export function Pairs({ pairs }: { pairs: readonly (readonly [string, ComponentChildren])[] }) {
  const visible = pairs.filter(([, value]) => value !== undefined && value !== null && value !== '')
  if (visible.length === 0) return null
  return (
    <dl class="pairs">
      {visible.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  )
}

export function Tags({ tags }: { tags: readonly string[] | null | undefined }) {
  if (!tags?.length) return null
  return (
    <span class="tags">
      {tags.map((tag) => (
        <span class="tag" key={tag}>
          {tag}
        </span>
      ))}
    </span>
  )
}
