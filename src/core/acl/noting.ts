/** An authorizer that records whether it denied anything, which means that results were filtered by ACLs. */
import type { Access, Authorizer, Resource } from './authorizer.ts'

export class Noting implements Authorizer {
  readonly all = false
  refused = false
  /** The wrapped authorizer. */
  readonly beneath: Authorizer

  constructor(authorizer: Authorizer) {
    this.beneath = authorizer
  }

  get accessor(): string | undefined {
    return this.beneath.accessor
  }

  get connects(): boolean | undefined {
    return this.beneath.connects
  }

  allowed(resource: Resource, access: Access, segment: string): boolean {
    if (this.beneath.allowed(resource, access, segment)) return true
    this.refused = true
    return false
  }
}

/** Unwraps the tracker, for checks that do not filter results. */
export function quietly(authorizer: Authorizer): Authorizer {
  return authorizer instanceof Noting ? authorizer.beneath : authorizer
}

/** Evaluates a visibility rule made of several checks, and records a denial only if the overall result is false. */
export function judged(authorizer: Authorizer, isVisible: (authorizer: Authorizer) => boolean): boolean {
  const visible = isVisible(quietly(authorizer))
  if (!visible && authorizer instanceof Noting) authorizer.refused = true
  return visible
}
