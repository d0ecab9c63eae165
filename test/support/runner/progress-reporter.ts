import { DefaultReporter, type TestModule, type TestSpecification } from 'vitest/node'

const STEPS = 20

/** Vitest's default reporter, but a run of many files prints progress in place of passed files. */
export class ProgressReporter extends DefaultReporter {
  private fileCount = 0
  private finishedCount = 0

  override onTestRunStart(files: readonly TestSpecification[]): void {
    super.onTestRunStart(files)
    this.fileCount = files.length
    this.finishedCount = 0
  }

  protected override printTestModule(module: TestModule): void {
    const isLongRun = this.fileCount > STEPS
    if (!isLongRun || !module.ok()) super.printTestModule(module)
    this.finishedCount += 1
    // A terminal has a live summary.
    if (isLongRun && !this.isTTY && this.finishedCount % Math.ceil(this.fileCount / STEPS) === 0)
      this.log(` ${this.finishedCount} of ${this.fileCount} files finished`)
  }
}
