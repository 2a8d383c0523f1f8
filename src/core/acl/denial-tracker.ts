/** An authorizer that records whether it denied anything, which means that results were filtered by ACLs. */
import type { Access, Authorizer, Resource } from './authorizer.ts'

export class DenialTracker implements Authorizer {
  readonly all = false
  denied = false
  /** The wrapped authorizer. */
  readonly inner: Authorizer

  constructor(authorizer: Authorizer) {
    this.inner = authorizer
  }

  get accessor(): string | undefined {
    return this.inner.accessor
  }

  get intentionDefaultAllow(): boolean | undefined {
    return this.inner.intentionDefaultAllow
  }

  allowed(resource: Resource, access: Access, segment: string): boolean {
    if (this.inner.allowed(resource, access, segment)) return true
    this.denied = true
    return false
  }
}

/** Unwraps the tracker, for checks that do not filter results. */
export function untracked(authorizer: Authorizer): Authorizer {
  return authorizer instanceof DenialTracker ? authorizer.inner : authorizer
}

/** Evaluates a visibility rule made of several checks, and records a denial only if the overall result is false. */
export function trackVisibility(authorizer: Authorizer, isVisible: (authorizer: Authorizer) => boolean): boolean {
  const visible = isVisible(untracked(authorizer))
  if (!visible && authorizer instanceof DenialTracker) authorizer.denied = true
  return visible
}
