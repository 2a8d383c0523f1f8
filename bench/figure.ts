/** Formats a measurement for benchmark tables: at most four digits, and its unit. */
export function figure(value: number, unit: string): string {
  if (unit === 'ms' && value >= 1000) return `${(value / 1000).toFixed(1)}s`
  if (unit === '/s' && value >= 1000) return `${(value / 1000).toFixed(1)}k/s`
  return value.toFixed(value >= 100 ? 0 : 1) + unit
}
