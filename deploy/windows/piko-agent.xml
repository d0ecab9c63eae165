<Task version="1.2" xmlns="http://schemas.microsoft.com/windows/2004/02/mit/task">
  <RegistrationInfo>
    <Description>Piko agent</Description>
  </RegistrationInfo>
  <Triggers>
    <BootTrigger />
    <!-- Fires every minute, indefinitely, to restart the agent if it has exited. -->
    <TimeTrigger>
      <StartBoundary>2020-01-01T00:00:00</StartBoundary>
      <Repetition>
        <Interval>PT1M</Interval>
      </Repetition>
    </TimeTrigger>
  </Triggers>
  <Principals>
    <Principal id="System">
      <UserId>S-1-5-18</UserId>
    </Principal>
  </Principals>
  <Settings>
    <!-- By default, a task has low priority and is stopped after 72 hours or on battery power. -->
    <ExecutionTimeLimit>PT0S</ExecutionTimeLimit>
    <DisallowStartIfOnBatteries>false</DisallowStartIfOnBatteries>
    <StopIfGoingOnBatteries>false</StopIfGoingOnBatteries>
    <Priority>4</Priority>
    <MultipleInstancesPolicy>IgnoreNew</MultipleInstancesPolicy>
  </Settings>
  <Actions Context="System">
    <Exec>
      <Command>C:\piko\piko.exe</Command>
      <Arguments>agent start --config.path C:\piko\agent.yaml</Arguments>
    </Exec>
  </Actions>
</Task>
