import { pathToFileURL } from 'node:url'
import { time } from './benchmark.ts'
import type { BenchmarkFile } from './benchmark.ts'

/**
 * `run-file.ts <path>` times one *.bench.ts file and prints the timings as JSON. Each file runs in
 * its own process, so that other benchmarks cannot affect JIT optimization.
 */
const path = process.argv[2] as string
const { benchmarks } = (await import(pathToFileURL(path).href)) as BenchmarkFile
console.log(JSON.stringify(benchmarks.map(time)))
