import { pathToFileURL } from 'node:url'
import { time } from './benchmark.ts'
import type { BenchmarkFile } from './benchmark.ts'

/**
 * Times one *.bench.ts file in its own process, so that other files do not influence the compiler:
 * `run-file.ts <path>` prints the timings as JSON.
 */
const path = process.argv[2] as string
const { benchmarks } = (await import(pathToFileURL(path).href)) as BenchmarkFile
console.log(JSON.stringify(benchmarks.map(time)))
