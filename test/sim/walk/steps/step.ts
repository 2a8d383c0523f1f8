/** One kind of action of an operator. */
import type { Sketch } from '../sketch.ts'
import type { Walk } from '../walk.ts'

export interface Step {
  /** How often it is drawn, relative to the others. */
  weight: number
  /** Shrinking may drop the arguments from this position on. */
  optionsFrom?: number
  /** @returns the arguments without what only this version has, or undefined if that is the whole step */
  portable?(args: string[]): string[] | undefined
  /** Updates the sketch. @returns the step's arguments, or undefined if it does not apply now */
  draw(sketch: Sketch): string[] | undefined
  /**
   * Acts, and updates the model and its deadlines. Shrinking drops earlier steps, so it must cope with any state.
   * @returns the reason, if it was skipped
   */
  take(walk: Walk, args: string[]): Promise<unknown>
}

export type Steps = Record<string, Step>
