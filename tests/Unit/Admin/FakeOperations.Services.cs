using Ublk.ControlPlane.Contracts;
using Ublk.Node.Admin;
using Ublk.Tests.Unit.Explain;

namespace Ublk.Tests.Unit.Admin;

internal sealed partial class FakeOperations
{
    private void MapServices(AdminRoutes routes)
    {
        ServiceView service = ServiceScenarios.Running;
        routes.Map(
            ServiceApi.Services, call => DoAsync<IReadOnlyList<ServiceView>>("services", [service], call));
        routes.Map(ServiceApi.Service, call => DoAsync("service", service, call));
        routes.Map(ServiceApi.ExplainService,
            call => DoAsync("explain service", new ServiceExplanation(service, []), call));
        routes.Map(ServiceApi.CreateService, (call, _) => DoAsync("create service", service, call));
        routes.Map(ServiceApi.SetService, (call, _) => DoAsync("set service", service, call));
        routes.Map(ServiceApi.MoveService, (call, _) => DoAsync("move service", service, call));
        routes.Map(ServiceApi.StopService, (call, _) => DoAsync("stop service", service, call));
        routes.Map(ServiceApi.StartService, (call, _) => DoAsync("start service", service, call));
        routes.Map(ServiceApi.PauseService, call => DoAsync("pause service", service, call));
        routes.Map(ServiceApi.ResumeService, call => DoAsync("resume service", service, call));
        routes.Map(ServiceApi.DeleteService, call => DoAsync("delete service", true, call));
    }
}
