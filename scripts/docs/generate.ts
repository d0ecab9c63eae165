import { writeFileSync } from 'node:fs'
import { generateChartFiles } from './chart-files.ts'
import { generateMonitoringFiles } from './monitoring-files.ts'
import { generateReferenceFiles } from './reference-files.ts'
import { generateSdkTypes } from './sdk-documents.ts'

// Writes all generated files: the docs/reference pages, the Grafana dashboards, the Helm charts'
// READMEs and schemas, and the SDK's API types.
for (const [name, content] of generateReferenceFiles()) {
  writeFileSync(new URL(`../../docs/reference/${name}`, import.meta.url), content)
}
for (const [path, content] of [
  ...generateMonitoringFiles(),
  ...generateChartFiles(),
  ...generateSdkTypes(),
]) {
  writeFileSync(new URL(`../../${path}`, import.meta.url), content)
}
