/** How often a test repeats its case: `usual`, or `PIKO_REPETITIONS` in a long run. */
export function repetitions(usual: number): number {
  return Number(process.env['PIKO_REPETITIONS'] ?? usual)
}
