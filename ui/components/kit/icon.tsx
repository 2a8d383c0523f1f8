/** Icons. All come from Lucide, and are decorative: the text beside them, or a label, carries the meaning. */
import type { LucideIcon } from 'lucide-preact'

export type IconType = LucideIcon

export function Icon({ of: Shape }: { of: IconType }) {
  return <Shape class="icon" size={16} aria-hidden="true" />
}

/** Joins the class names that apply. */
export function classes(...names: readonly (string | false | undefined)[]): string {
  return names.filter(Boolean).join(' ')
}
